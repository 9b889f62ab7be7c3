import { rootMeanSquare } from '../../core/vector.ts'
import type { RefusedPartners } from '../../exchange/aggregation/refused-partners.ts'
import { HostedValues } from '../../exchange/averaging/hosted-values.ts'
import { FinalMean, type FinalMeanOutcome } from '../../exchange/rounds/final-mean.ts'
import type { SwarmMember, SwarmMemberComponents } from '../swarm-member.ts'
import type { Circle } from './circles.ts'

/** The mean of some shards over the peers that host them. */
export class CircleMean {
  readonly #circle: Circle
  readonly #hosted: HostedValues
  readonly #mean: FinalMean

  constructor(components: SwarmMemberComponents, { membership, reputation }: SwarmMember, circle: Circle, run: string) {
    this.#circle = circle
    this.#hosted = new HostedValues(components.trainer, circle.shards)
    this.#mean = new FinalMean(
      {
        ...components,
        run,
        others: () => circle.finished(),
        recheck: peers => membership.recheck(peers),
        reputation,
      },
      { circle: circle.name, length: this.#hosted.length },
    )
  }

  start(): Promise<void> {
    return this.#mean.start()
  }

  stop(): void {
    this.#mean.stop()
  }

  exclude(refused: RefusedPartners, signal: AbortSignal): Promise<void> {
    const peers = this.#circle.finished().filter(peer => refused.has(peer))
    return this.#mean.exclude(peers, signal)
  }

  /** Puts the mean in place of this peer's own values in `parameters`. @param furthest as a share of their size */
  async take(
    parameters: Float32Array,
    { furthest, weight }: { furthest: number; weight: number | undefined },
    signal: AbortSignal,
  ): Promise<FinalMeanOutcome> {
    if (this.#circle.finished().length === 0) return { outcome: 'no-partner', peers: 1, members: [], distance: 0 }
    const values = new Float32Array(this.#hosted.length)
    this.#hosted.read(parameters, values)
    const size = rootMeanSquare(values)
    const taken = await this.#mean.take(values, signal, weight)
    if (taken.outcome !== 'ok') return { ...taken, members: [] }
    this.#hosted.write(values, parameters)
    return size > 0 && taken.distance > furthest * size ? { ...taken, outcome: 'too-far' } : taken
  }
}
