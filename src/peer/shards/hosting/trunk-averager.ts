import { sumExchanges } from '../../../core/events/exchange-counts.ts'
import { isExpert } from '../../../core/model/shard-layout.ts'
import { type ReusedVectors, reusedVectors } from '../../../core/vectors/reused-vectors.ts'
import { pairwiseGossip } from '../../../exchange/algorithms/pairwise-gossip.ts'
import type {
  Averager,
  AveragerComponents,
  AveragerFactory,
  AveragingCounters,
  ExchangeOutcome,
} from '../../../exchange/averager.ts'

/**
 * Lets an algorithm whose members must all train the same parameters average a model with routed experts. It sees only
 * the trunk, which every peer hosts. The few hosts of each expert average that one in pairs.
 */
export function onTrunk(factory: AveragerFactory): AveragerFactory {
  let trunk: Averager | undefined
  return components => {
    // A shared model must outlive a change of the experts that this peer trains.
    if (!trunk?.shared) trunk = factory(trunkView(components))
    return new TrunkAverager(trunk, components)
  }
}

/** Hides the experts. The trunk comes first in a peer's vector, so its offsets stay as they are. */
const trunkView = (components: AveragerComponents): AveragerComponents => ({
  ...components,
  shards: components.shards.filter(({ name }) => !isExpert(name)),
  tensors: components.tensors?.filter(({ shard }) => !isExpert(shard)),
  shardsOf: peer => components.shardsOf(peer).filter(name => !isExpert(name)),
})

/** The trunk's averager and that of the hosted experts, as one. */
class TrunkAverager implements Averager {
  readonly hosts: readonly string[]
  readonly barriers: Averager['barriers']
  readonly shared: Averager['shared']
  readonly #c: AveragerComponents
  readonly #trunk: Averager
  readonly #vectors: ReusedVectors
  #experts: Averager | undefined
  #starts = 0

  constructor(trunk: Averager, components: AveragerComponents) {
    this.#c = components
    this.#trunk = trunk
    this.#vectors = reusedVectors(components.parameters)
    this.hosts = components.shards.map(({ name }) => name)
    this.barriers = trunk.barriers
    this.shared = trunk.shared
  }

  get weight(): number | undefined {
    return this.#trunk.weight
  }

  get counters(): AveragingCounters {
    const [trunk, experts] = [this.#trunk.counters, this.#experts?.counters]
    if (!experts) return trunk
    return {
      ...trunk,
      ...sumExchanges([trunk, experts]),
      served: trunk.served + experts.served,
      bytesSent: trunk.bytesSent + experts.bytesSent,
      bytesReceived: trunk.bytesReceived + experts.bytesReceived,
    }
  }

  /** Begins with a new averager of the experts, because only the one with a shared model can start again. */
  async start(): Promise<void> {
    this.#experts = pairwiseGossip()({
      ...this.#c,
      parameters: this.#vectors.parameters,
      shards: this.#c.shards.filter(({ name }) => isExpert(name)),
      random: this.#c.random.fork(`experts ${this.#starts++}`),
    })
    await Promise.all([this.#trunk.start(), this.#experts.start()])
  }

  async stop(signal: AbortSignal): Promise<void> {
    await Promise.all([this.#trunk.stop(signal), this.#experts?.stop(signal)])
    this.#vectors.release()
  }

  onStep(step: number): void {
    this.#trunk.onStep(step)
    this.#experts?.onStep(step)
  }

  async exchange(shard: string): Promise<ExchangeOutcome> {
    return (await (isExpert(shard) ? this.#experts : this.#trunk)?.exchange(shard)) ?? 'cancelled'
  }
}
