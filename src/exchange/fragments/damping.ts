import type { PeerId } from '../../network/transport.ts'
import type { StalenessPolicy } from '../aggregation/staleness.ts'
import type { ExchangeContext } from '../averaging/asynchronous.ts'
import type { DampingMessage, Link } from './link.ts'
import type { Publication } from './message.ts'

type Received = Publication & { link: Link }

/** The weight that each neighbour's staleness policy gave this peer's latest publication of a range. */
export type NeighbourDamping = Map<PeerId, Pick<DampingMessage, 'sequence' | 'weight'>>

/**
 * Agrees with each neighbour on the weight that the staleness policy gives their exchange. Each counts a publication's age in its own
 * steps, so the faster one finds the lower weight. Both must use that one, or the slower site would follow the faster in full and lose
 * its share of the model.
 */
export class Damping {
  readonly #policy: StalenessPolicy
  readonly #context: Pick<ExchangeContext, 'stepsSince'>
  readonly #weights = new WeakMap<Received, number>()

  constructor(policy: StalenessPolicy, context: Pick<ExchangeContext, 'stepsSince'>) {
    this.#policy = policy
    this.#context = context
  }

  /** Weighs a publication by its age, unless that has been done, and tells its publisher. */
  weigh(received: Received): void {
    if (this.#weights.has(received)) return
    const { link, header } = received
    const { shard, start, sequence } = header
    const weight = this.#policy(this.#context.stepsSince(link.localTime(header.readAt))) ?? 0
    this.#weights.set(received, weight)
    if (link.damps) link.send({ type: 'damping', shard, start, sequence, weight })
  }

  /**
   * Returns the lower of the two weights, of which 0 is a refusal.
   * @returns undefined until both sides have weighed the exchange
   */
  agreed(received: Received, granted: NeighbourDamping): number | undefined {
    const { link, header } = received
    const own = this.#weights.get(received)
    if (own === undefined || own === 0 || !link.damps) return own
    const theirs = granted.get(link.peer)
    return theirs && theirs.sequence >= header.sequence ? Math.min(own, theirs.weight) : undefined
  }

  /** Forgets the weight of a publication that has outlasted an exchange, so that the next one counts its age again. */
  forget(received: Received): void {
    this.#weights.delete(received)
  }
}
