import { remember } from '../../core/math/remember.ts'
import type { PeerId } from '../../network/transport.ts'
import { isWithinBound, type StalenessPolicy } from '../aggregation/staleness.ts'
import type { ExchangeContext } from '../averaging/asynchronous.ts'
import type { DampingMessage, Link } from './link.ts'
import type { Publication } from './message.ts'

/** The most publications of a neighbour that wait for its weight. The oldest is dropped. */
const MOST_HELD = 4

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
  readonly #context: Pick<ExchangeContext, 'stepsSince' | 'stepsAhead' | 'stepMs'>
  readonly #weights = new WeakMap<Received, number>()
  readonly #held = new WeakMap<Link, Map<object, Received>>()

  constructor(policy: StalenessPolicy, context: Pick<ExchangeContext, 'stepsSince' | 'stepsAhead' | 'stepMs'>) {
    this.#policy = policy
    this.#context = context
  }

  /**
   * Weighs a publication by its age, unless that has been done, and tells its publisher. One that would pass the bound
   * before it is applied is refused now, while the neighbour can still do the same.
   * @param ownAgeMs the time since this peer read the values with which it is to be mixed
   */
  weigh(received: Received, ownAgeMs: number): void {
    if (this.#weights.has(received)) return
    const { link, header } = received
    const { shard, start, sequence } = header
    const age = this.#context.stepsSince(link.localTime(header.readAt))
    // Nothing is mixed until this peer's publication has reached the neighbour, and its weight has come back.
    const ahead = this.#context.stepsAhead(Math.max(0, link.travelMs + link.oneWayMs - ownAgeMs))
    const weight = isWithinBound(this.#policy, age + ahead) ? (this.#policy(age) ?? 0) : 0
    this.#weights.set(received, weight)
    link.send({ type: 'damping', shard, start, sequence, weight })
  }

  /**
   * The milliseconds for which a publication may wait for other neighbours', without passing the bound. A short wait is
   * better than none, because a second batch is applied a step later.
   */
  patience({ link, header }: Received): number {
    const { stepsSince, stepsAhead, stepMs } = this.#context
    const [age, short] = [stepsSince(link.localTime(header.readAt)), stepMs() / 4]
    if (isWithinBound(this.#policy, age + stepsAhead(0) + 1)) return Infinity
    return isWithinBound(this.#policy, age + stepsAhead(2 * short)) ? short : 0
  }

  /**
   * Returns the lower of the two weights, of which 0 is a refusal.
   * @returns undefined until both sides have weighed the exchange
   */
  agreed(received: Received, granted: NeighbourDamping): number | undefined {
    const { link, header } = received
    const own = this.#weights.get(received)
    if (own === undefined || own === 0) return own
    const theirs = granted.get(link.peer)
    return theirs && theirs.sequence >= header.sequence ? Math.min(own, theirs.weight) : undefined
  }

  /**
   * Holds a publication for an exchange until the neighbour's weight has come. In the inbox, the neighbour's next
   * publication would replace it, although the neighbour is going to mix this peer's.
   */
  hold(exchange: object, received: Received): void {
    const held = this.#held.get(received.link) ?? new Map()
    remember(held, exchange, received, MOST_HELD)
    this.#held.set(received.link, held)
  }

  held(exchange: object, link: Link): Received | undefined {
    return this.#held.get(link)?.get(exchange)
  }

  release(exchange: object, link: Link): void {
    this.#held.get(link)?.delete(exchange)
  }
}
