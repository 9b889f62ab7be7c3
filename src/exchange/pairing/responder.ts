import { debug } from '../../core/debug-log.ts'
import { remember } from '../../core/math/remember.ts'
import type { Channel, PeerId } from '../../network/transport.ts'
import { isWithinBound, latestStep, type StalenessPolicy } from '../aggregation/staleness.ts'
import type { AveragerComponents } from '../averager.ts'
import type { NamedCodec } from '../compression/codecs.ts'
import {
  IncomingExchanges,
  type IncomingExchangesInit,
  type PartnersTurn,
  refuse,
} from '../exactly-once/incoming-exchanges.ts'
import type { Refusal } from '../exactly-once/offer.ts'
import type { Turns } from '../exactly-once/turns.ts'
import { ExchangeRefused, type ExchangeReport, failureOf } from '../failure.ts'
import type { MeteredChannel } from '../metered-channel.ts'
import { type Committed, MOST_REST_MS, type PairOffer, receiveMessage, sendMessage } from './protocol.ts'
import type { Correction, Swap } from './swap.ts'
import type { View } from './view.ts'

const MOST_REFUSED = 64

export interface ResponderInit extends IncomingExchangesInit {
  /** The run's codec, which is the same at all peers. */
  codec: NamedCodec
  /** What an offer is about, or undefined if there is no such thing here. */
  find(offer: Pick<PairOffer, 'shard' | 'draw'>): View | undefined
  policy: StalenessPolicy
  /** The number of local steps finished. */
  step(): number
  /** See `ExchangeContext.stepsAhead`. */
  stepsAhead(ms: number): number
  /** Milliseconds after which this side can afford another exchange with the same partner. */
  rest(): number
  onServed(): void
}

interface ResponderComponents extends AveragerComponents {
  /** The swap, which is shared with the initiator. The two take turns. */
  swap: Swap
}

/** A correction that both sides know and neither has applied. */
interface Prepared {
  peer: PeerId
  id: string
  view: View
  correction: Correction
}

/**
 * Answers exchanges: swaps values, holds the prepared correction, and applies it when, and only when, its initiator
 * commits. The moment this side turns prepared into committed is the moment the exchange happened; the initiator
 * follows.
 */
export class Responder {
  readonly #components: ResponderComponents
  readonly #init: ResponderInit
  readonly #incoming: IncomingExchanges<Committed>
  /** The last exchange answered, which can be committed while `swap` holds its correction. */
  #prepared: Prepared | undefined
  /** The partner of the latest exchange answered. */
  #partner: PeerId | undefined
  /** Exchanges refused for their values, by id. A commit may have crossed the refusal, and comes again. */
  readonly #refused = new Map<string, Refusal>()

  constructor(components: ResponderComponents, init: ResponderInit) {
    this.#components = components
    this.#init = init
    this.#incoming = new IncomingExchanges(components, init)
  }

  get turns(): Turns {
    return this.#incoming.turns
  }

  /** Answers one stream; failures end it and are recorded, nothing is thrown. */
  async answer(stream: Channel, signal: AbortSignal): Promise<void> {
    await this.#incoming.onStream(stream, signal, async (channel, inner) => {
      const first = await receiveMessage(channel, ['offer', 'commit'], inner)
      if (first.type === 'commit') return await this.#answerCommit(channel, first, inner)
      await this.#incoming.answerOffer(channel, first, this.#accept(first), inner, (view, report, part) =>
        this.#exchange(channel, first.id, view, { report, part }, inner),
      )
    })
  }

  /** Finishes what is under way, but accepts nothing new. */
  refuseOffers(): void {
    this.#incoming.refuseOffers()
  }

  /** Drops a correction that is not committed: nothing will be applied any more. */
  clear(): void {
    this.#prepared = undefined
  }

  #accept(offer: PairOffer): View | Refusal {
    const view = this.#init.find(offer)
    return view?.length === offer.length && offer.codec === this.#init.codec.name
      ? { ...view, precision: offer.precision }
      : 'mismatch'
  }

  async #exchange(
    channel: MeteredChannel,
    id: string,
    view: View,
    { report, part }: { report: ExchangeReport; part: PartnersTurn },
    signal: AbortSignal,
  ): Promise<void> {
    const { peer } = channel
    this.#partner = peer
    const correction = await this.#swap(channel, id, view, part, signal)
    if (correction.weight === 0) remember(this.#refused, id, 'too-far', MOST_REFUSED)
    if (correction.weight === 0) return await refuse(channel, 'too-far', signal)
    this.#prepared = { peer, id, view, correction }
    report.distance = correction.distance
    const next = await receiveMessage(channel, ['commit', 'abort'], signal)
    if (next.type === 'abort') {
      this.clear()
      throw new ExchangeRefused(next.reason ?? 'too-stale')
    }
    if (next.id !== id) return await refuse(channel, 'invalid', signal)
    part.ends()
    report.staleness = this.#staleness(correction)
    const { answer, applied } = this.#commit(peer, next)
    // A failure to send is ignored, because a lost answer is asked for again on a new stream.
    await sendMessage(channel, answer, signal).catch(() => {})
    if (answer.type !== 'committed') throw new ExchangeRefused('too-stale')
    if (!(await applied)) throw new ExchangeRefused('too-stale')
    report.weight = answer.weight
    report.covered = view.covered
  }

  async #swap(
    channel: MeteredChannel,
    id: string,
    view: View,
    part: PartnersTurn,
    signal: AbortSignal,
  ): Promise<Correction> {
    try {
      return await this.#components.swap.run(channel, view, signal, part.begins)
    } catch (error) {
      const reason = failureOf(error)
      if (reason === 'not-finite' || reason === 'invalid') remember(this.#refused, id, reason, MOST_REFUSED)
      if (reason === 'not-finite') return await refuse(channel, reason, signal)
      throw error
    }
  }

  /** Answers a commit that comes on a stream of its own, because the first commit or its answer was lost. */
  async #answerCommit(channel: Channel, commit: Commit, signal: AbortSignal): Promise<void> {
    const { peer } = channel
    const before = this.#incoming.decisions.find(peer, commit.id)
    if (before) return await sendMessage(channel, await before, signal)
    // Whoever makes up an id gets no turn, which would end this peer's own offer.
    if (this.#partner !== peer) return await sendMessage(channel, this.#unknown(peer, commit.id), signal)
    await this.#incoming.inTurn(channel, { id: commit.id, urgent: true }, signal, async () => {
      const { answer, applied } = this.#commit(peer, commit)
      await sendMessage(channel, answer, signal).finally(() => applied)
    })
  }

  /**
   * Decides that the prepared correction is applied, once. The answer need not wait for the step at whose end that happens.
   * No other exchange is under way.
   */
  #commit(peer: PeerId, { id, weight }: Commit): { answer: CommitAnswer; applied?: Promise<boolean> } {
    const prepared = this.#prepared
    const isKnown = prepared?.peer === peer && prepared.id === id && this.#components.swap.holds(prepared.correction)
    if (!isKnown) return { answer: this.#unknown(peer, id) }
    this.clear()
    const [{ policy, stepsAhead }, staleness] = [this.#init, this.#staleness(prepared.correction)]
    const allowed = isWithinBound(policy, staleness + stepsAhead(0)) ? policy(staleness) : undefined
    if (allowed === undefined) return { answer: { type: 'refused', reason: 'too-stale' } }
    const rest = Math.min(MOST_REST_MS, this.#init.rest())
    const granted = Math.min(weight, allowed, prepared.correction.weight)
    const answer: Committed = { type: 'committed', weight: granted, ...(rest > 0 && { rest }) }
    this.#incoming.decisions.remember(peer, id, Promise.resolve(answer))
    return { answer, applied: this.#apply(prepared, answer.weight) }
  }

  /**
   * The steps since a correction's snapshot, and never below 0. A joiner's snapshot has the swarm's step, while
   * `step()` is 0 until it has finished one of its own.
   */
  #staleness({ step }: Correction): number {
    return Math.max(0, this.#init.step() - step)
  }

  /** Resolves with whether the correction was applied in time. */
  async #apply({ peer, view, correction }: Prepared, weight: number): Promise<boolean> {
    const latest = latestStep(this.#init.policy, correction.step)
    const { isLate } = await this.#components.swap.apply(peer, view, correction, weight, latest)
    if (!isLate) this.#init.onServed()
    return !isLate
  }

  #unknown(peer: PeerId, id: string): CommitAnswer {
    const reason = this.#refused.get(id)
    if (reason) return { type: 'refused', reason }
    debug.state?.('commit-unknown %s', peer)
    return { type: 'unknown' }
  }
}

interface Commit {
  id: string
  /** The weight that the initiator asks for. */
  weight: number
}

type CommitAnswer = Committed | { type: 'unknown' } | { type: 'refused'; reason: Refusal }
