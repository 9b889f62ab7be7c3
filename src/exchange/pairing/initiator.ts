import { MurmurError } from '../../core/errors.ts'
import type { Channel, PeerId } from '../../network/transport.ts'
import { isWithinBound, latestStep, type StalenessPolicy } from '../aggregation/staleness.ts'
import type { AveragerComponents, ExchangeOutcome } from '../averager.ts'
import type { NamedCodec } from '../compression/codecs.ts'
import { exchangeIds, OutgoingExchange, type OutgoingExchangeInit } from '../exactly-once/outgoing-exchange.ts'
import type { Turns } from '../exactly-once/turns.ts'
import { ExchangeRefused, failureOf } from '../failure.ts'
import type { MeteredChannel } from '../metered-channel.ts'
import { AVERAGE_PROTOCOL, receiveMessage, sendMessage } from './protocol.ts'
import type { Correction, Swap } from './swap.ts'
import type { View } from './view.ts'

export interface InitiatorInit extends Omit<OutgoingExchangeInit, 'protocol'> {
  codec: NamedCodec
  policy: StalenessPolicy
  /** The number of local steps finished. */
  step(): number
  /** See `ExchangeContext.stepsAhead`. */
  stepsAhead(ms: number): number
}

interface InitiatorComponents extends AveragerComponents {
  /** The swap, which is shared with the responder. */
  swap: Swap
  turns: Turns
}

export interface InitiatedExchange {
  outcome: ExchangeOutcome
  staleness: number
  /** Root mean square difference to the partner; 0 if the exchange did not get that far. */
  distance: number
  /** Milliseconds after which the partner can afford the next one. */
  rest: number
}

/** One exchange under way, filled in as it goes. */
interface Attempt {
  exchange: OutgoingExchange
  partner: PeerId
  view: View
  /** Fires when a partner's exchange begins before this one. */
  overtaken: AbortSignal
  /** Ends this peer's turn, once it has begun. */
  leave?: () => void
  correction?: Correction
  /** The weight asked for, once a commit may have left: from then on the responder alone knows whether it was applied. */
  asked?: number
  /** Milliseconds after which the partner can afford the next exchange. */
  rest?: number
}

/**
 * Initiates exchanges, one at a time: offers one, swaps values with the partner, asks it to apply its half of the correction
 * and, once it has, applies its own. The order matters: see docs/internals/protocol.md#failures.
 */
export class Initiator {
  readonly #components: InitiatorComponents
  readonly #init: InitiatorInit
  readonly #nextId: () => string

  constructor(components: InitiatorComponents, init: InitiatorInit) {
    this.#components = components
    this.#init = init
    this.#nextId = exchangeIds(components, 'exchange ids')
  }

  /**
   * Runs one exchange with a partner. It never throws, and touches no buffer once it has resolved.
   * @returns undefined if a partner's exchange began first
   */
  async exchange(view: View, partner: PeerId, signal: AbortSignal): Promise<InitiatedExchange | undefined> {
    const { turns } = this.#components
    const bytes = 2 * this.#init.codec.encoding.encodedLength(view.length)
    const subject = { id: this.#nextId(), partner, shard: view.shard, bytes }
    const exchange = new OutgoingExchange(this.#components, { ...this.#init, protocol: AVERAGE_PROTOCOL.id }, subject)
    const attempt: Attempt = { exchange, partner, view, overtaken: turns.offer(subject.id, partner) }
    const outcome = await exchange
      .whilePresent(signal, present => this.#run(attempt, { present, signal }))
      .catch(failureOf)
    if (attempt.leave) attempt.leave()
    else turns.withdraw()
    if (attempt.overtaken.aborted) return void exchange.withdraw()
    exchange.record(outcome)
    const { staleness, distance } = exchange.report
    return { outcome, staleness, distance, rest: attempt.rest ?? 0 }
  }

  /**
   * Runs the conversation, and then applies this peer's half. `present` also fires when the partner is gone. Asking
   * about a commit ignores that, because the partner may come back, and alone knows whether it applied its half.
   */
  async #run(attempt: Attempt, { present, signal }: { present: AbortSignal; signal: AbortSignal }): Promise<'ok'> {
    const { exchange, view } = attempt
    const weight = await exchange
      .onStream(present, (channel, inner) => this.#converse(channel, attempt, inner))
      .catch(async (error: unknown) => {
        const { asked } = attempt
        if (asked === undefined || error instanceof ExchangeRefused) throw error
        return await exchange.ask(error, signal, (channel, inner) => this.#commit(channel, attempt, asked, inner))
      })
    const correction = attempt.correction!
    const latest = latestStep(this.#init.policy, correction.step)
    const applied = await this.#components.swap.apply(attempt.partner, view, correction, weight, latest)
    exchange.report.staleness = applied.step - correction.step
    if (applied.isLate) throw new ExchangeRefused('too-stale')
    exchange.report.weight = weight
    exchange.report.covered = view.covered
    return 'ok'
  }

  /** Runs the conversation up to the answer to the commit. Returns the weight that the responder applied. */
  async #converse(channel: MeteredChannel, attempt: Attempt, signal: AbortSignal): Promise<number> {
    const { swap, turns, clock } = this.#components
    const { exchange, view } = attempt
    const { report } = exchange
    const offer = exchange.offer({ length: view.length, codec: this.#init.codec.name })
    const precision = swap.wanted(view)
    await sendMessage(channel, { ...offer, draw: view.draw, precision }, signal)
    const offeredAt = clock.now()
    let roundTripMs: number | undefined
    await exchange.untilReady(
      async inner => {
        const answer = await receiveMessage(channel, ['waiting', 'ready', 'refused'], inner)
        roundTripMs ??= clock.now() - offeredAt
        return answer
      },
      AbortSignal.any([signal, attempt.overtaken]),
    )
    attempt.overtaken.throwIfAborted()
    attempt.leave = turns.begin()
    attempt.correction = await swap.run(channel, { ...view, precision }, signal)
    report.distance = attempt.correction.distance
    report.staleness = Math.max(0, this.#init.step() - attempt.correction.step)
    // This side applies its half a round trip after the commit. If that is too late, both must refuse now.
    const { policy, stepsAhead } = this.#init
    const isInTime = isWithinBound(policy, report.staleness + stepsAhead(roundTripMs ?? 0))
    const allowed = isInTime ? policy(report.staleness) : undefined
    if (allowed === undefined || attempt.correction.weight === 0) {
      const reason = allowed === undefined ? undefined : 'too-far'
      await sendMessage(channel, { type: 'abort', reason }, signal)
      // Ending the stream here would overtake the message, so this waits until the partner ends or resets it.
      await channel.receive(signal).catch(() => {})
      throw new ExchangeRefused(reason ?? 'too-stale')
    }
    const weight = Math.min(allowed, attempt.correction.weight)
    signal.throwIfAborted() // the last moment at which nothing has happened yet
    attempt.asked = weight
    return await this.#commit(channel, attempt, weight, signal)
  }

  async #commit(channel: Channel, attempt: Attempt, weight: number, signal: AbortSignal): Promise<number> {
    const { exchange, partner } = attempt
    await sendMessage(channel, { type: 'commit', id: exchange.id, weight }, signal)
    const answer = await receiveMessage(channel, ['committed', 'unknown', 'refused'], signal)
    if (answer.type === 'unknown') throw new ExchangeRefused('timed-out') // the correction is gone: neither side applied it
    if (answer.type === 'committed' && answer.weight <= weight) {
      attempt.rest = answer.rest
      return answer.weight
    }
    if (answer.type === 'refused' && answer.reason !== 'busy') throw new ExchangeRefused(answer.reason)
    throw new MurmurError({
      code: 'MESSAGE_INVALID',
      message: `Expected peer ${partner} to answer a commit of weight ${weight}`,
      details: { answer },
    })
  }
}
