import { warn } from '../../core/telemetry.ts'
import { rootMeanSquare } from '../../core/vector.ts'
import type { RefusedPartners } from '../../exchange/aggregation/refused-partners.ts'
import { HostedValues } from '../../exchange/averaging/hosted-values.ts'
import { FinalMean, type FinalMeanOutcome } from '../../exchange/rounds/final-mean.ts'
import { runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'
import type { SwarmMember, SwarmMemberComponents } from '../swarm-member.ts'
import type { Circle } from './circles.ts'

/** Seconds. */
export const DEFAULT_LINGER = 30

/** Steps on a pretrained base take seconds, so sites of similar speed finish minutes apart. */
const FINE_TUNING_LINGER = 600

export interface FinishInit {
  /**
   * Seconds that a peer goes on answering exchanges after its last step, at most; it leaves earlier when no other peer has
   * steps to make. @default 30, and 600 in a run with a base
   */
  linger?: number
  /** Ends with the mean of the parameters of all peers, if they finish together. @default true */
  finalMean?: boolean
  /** Ends with all stages, slices or experts of the model in its run directory. @default true for the hosts of the first one */
  collect?: boolean | undefined
}

export function lingerMs({ specification, linger }: FinishInit & { specification: RunSpecification }): number {
  return 1000 * (linger ?? (specification.base ? FINE_TUNING_LINGER : DEFAULT_LINGER))
}

/** A final mean whose loss is this many times one's own is not taken: somebody has lied, and a ring does not say who. */
const WORSE = 1.1

/** Without a validation loss, the mean may be this share of the parameters' size away: that of two unrelated models is 0.7. */
const FURTHEST_UNCHECKED = 0.5

interface FinishSettings extends FinishInit {
  specification: RunSpecification
  /** Measures the validation loss; null if that failed. */
  evaluate(): Promise<number | null>
}

/**
 * What a peer does after its last step: it answers the others until they have finished too, and then all set their parameters to
 * their mean. Rejects with the signal's reason.
 * @returns whether this peer has the mean now
 */
export async function finishTogether(
  components: SwarmMemberComponents,
  member: SwarmMember,
  init: FinishSettings,
  signal: AbortSignal,
): Promise<boolean> {
  components.telemetry.record({ type: 'state', state: 'lingering' })
  member.membership.update({ state: 'lingering' })
  await member.mixture?.settle()
  if (init.finalMean === false || isSecure(init.specification) || init.specification.heartbeat.scope === 'neighbours') {
    await awaitOthers(components, member, init, signal)
    await member.mixture?.renew(signal)
    return false
  }
  const means = member.circles.map(circle => new CircleMean(components, member, circle, runId(init.specification)))
  for (const mean of means) await mean.start() // others may be ready before this peer
  try {
    await awaitOthers(components, member, init, signal)
    await member.mixture?.renew(signal)
    if (!isTogether(components, member, init)) return false
    return await takeMeans(components, member, { ...init, means }, signal)
  } finally {
    for (const mean of means) mean.stop()
  }
}

/** The last mean would show each peer's parameters to another. */
function isSecure({ averaging }: RunSpecification): boolean {
  return 'secure' in averaging && averaging.secure
}

/** The mean of some shards over the peers that host them. */
class CircleMean {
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
  async take(parameters: Float32Array, furthest: number, signal: AbortSignal): Promise<FinalMeanOutcome> {
    if (this.#circle.finished().length === 0) return { outcome: 'no-partner', peers: 1, distance: 0 }
    const values = new Float32Array(this.#hosted.length)
    this.#hosted.read(parameters, values)
    const size = rootMeanSquare(values)
    const taken = await this.#mean.take(values, signal)
    if (size > 0 && taken.distance > furthest * size) return { ...taken, outcome: 'too-far' }
    if (taken.outcome === 'ok') this.#hosted.write(values, parameters)
    return taken
  }
}

/** Waits until no other peer trains any more, or for as long as a peer lingers. */
async function awaitOthers(
  { clock }: SwarmMemberComponents,
  member: SwarmMember,
  init: FinishSettings,
  signal: AbortSignal,
): Promise<void> {
  const end = clock.now() + lingerMs(init)
  while (clock.now() < end && member.unfinished() > 0) {
    await clock.sleep(init.specification.heartbeat.interval * 500, signal)
  }
}

/** With a budget of the swarm all finish at one time, and a peer that does not is not waited for. */
function isTogether(
  { telemetry }: SwarmMemberComponents,
  member: SwarmMember,
  { specification }: FinishSettings,
): boolean {
  if (member.circles.every(circle => circle.finished().length === 0)) return false
  const stragglers = member.stragglers()
  if (stragglers === 0 || specification.tokens !== undefined) return true
  warn(telemetry, 'final-mean-missed', new Error(`Keeps its own parameters: ${stragglers} other peers still train`))
  return false
}

async function takeMeans(
  { trainer, telemetry }: SwarmMemberComponents,
  member: SwarmMember,
  { means, evaluate }: FinishSettings & { means: readonly CircleMean[] },
  signal: AbortSignal,
): Promise<boolean> {
  await member.averaging.stop()
  await Promise.all(means.map(mean => mean.exclude(member.averaging.refused, signal)))
  const before = await evaluate()
  const state = await trainer.save()
  const own = before === null ? undefined : state.parameters.slice()
  const furthest = own ? Infinity : FURTHEST_UNCHECKED
  const taken: FinalMeanOutcome[] = []
  for (const mean of means) taken.push(await mean.take(state.parameters, furthest, signal))
  signal.throwIfAborted()
  for (const { outcome } of taken) {
    if (outcome === 'ok' || outcome === 'no-partner') continue
    warn(telemetry, 'final-mean-failed', new Error(`Keeps its own parameters: the final mean ended as ${outcome}`))
  }
  const [largest] = taken.filter(({ outcome }) => outcome === 'ok').toSorted((a, b) => b.peers - a.peers)
  if (!largest) return false
  await trainer.restore(state)
  const after = await evaluate()
  telemetry.record({ type: 'final-mean', peers: largest.peers, distance: largest.distance, before, after })
  const { lossTolerance = 0 } = trainer.description
  if (!own || before === null || after === null || after <= WORSE * before + lossTolerance) return true
  state.parameters.set(own)
  await trainer.restore(state)
  const message = `Keeps its own parameters: those of all peers together have a loss of ${after.toFixed(3)} instead of ${before.toFixed(3)}`
  warn(telemetry, 'final-mean-worse', new Error(message))
  return false
}
