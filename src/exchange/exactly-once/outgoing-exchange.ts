import { debug } from '../../core/debug-log.ts'
import { asError } from '../../core/errors.ts'
import { uuid } from '../../core/math/random.ts'
import { settledDeadline, withDeadline } from '../../core/time/deadline.ts'
import { progressClock } from '../../core/time/progress-clock.ts'
import type { PeerId } from '../../network/transport.ts'
import type { AveragerComponents, ExchangeOutcome } from '../averager.ts'
import { ExchangeRefused, type ExchangeReport, exchangeEvent } from '../failure.ts'
import { MeteredChannel, type Traffic } from '../metered-channel.ts'
import { accepted, type Offer, VERSION } from './offer.ts'
import { whilePresent } from './while-present.ts'

/** Milliseconds between two attempts to learn what became of an exchange: doubled each time, up to the longest. */
const RETRY_PAUSE = { first: 100, longest: 2000 }

/** Milliseconds for which a lost partner is still asked. Nobody else gets a turn meanwhile, and a large shard's timeout is many minutes. */
const ASK_LOST_MS = 5000

export interface OutgoingExchangeInit {
  protocol: string
  /** Milliseconds for an exchange until it is decided, and again for asking what became of it. */
  timeout: number
  /** Called with each stream when it is over. */
  onBytes(traffic: Traffic): void
}

/** Outcomes that say nothing against the partner. */
const HARMLESS: ReadonlySet<ExchangeOutcome> = new Set(['busy', 'too-stale', 'cancelled'])

interface OutgoingSubject {
  id: string
  partner: PeerId
  shard: string
  /** The bytes of encoded values in both directions. */
  bytes: number
}

type OutgoingComponents = Pick<
  AveragerComponents,
  'onTransfer' | 'clock' | 'processorTime' | 'transport' | 'telemetry' | 'run' | 'reputation' | 'partners' | 'recheck'
>

type Conversation<T> = (channel: MeteredChannel, signal: AbortSignal) => Promise<T>

/**
 * One exchange as its initiator sees it. The responder decides whether it happens; where its answer is lost, the initiator
 * asks on new streams until it knows.
 */
export class OutgoingExchange {
  readonly id: string
  readonly report: ExchangeReport = { weight: 0, staleness: 0, distance: 0 }
  readonly #components: OutgoingComponents
  readonly #init: OutgoingExchangeInit
  readonly #subject: OutgoingSubject
  readonly #begun: number
  /** When the partner got the offer; undefined before it accepted a stream. */
  #offered: number | undefined
  #channel: MeteredChannel | undefined
  #bytesSent = 0
  #bytesReceived = 0
  #isAnswered = false

  constructor(components: OutgoingComponents, init: OutgoingExchangeInit, subject: OutgoingSubject) {
    this.#components = components
    this.#init = init
    this.#subject = subject
    this.#begun = components.clock.now()
    this.id = subject.id
  }

  /** Builds the first message, which says what the exchange is about. */
  offer(values: Pick<Offer, 'length' | 'codec'>): Offer {
    const { shard } = this.#subject
    return { type: 'offer', version: VERSION, run: this.#components.run, id: this.id, shard, ...values }
  }

  /** Runs a task of this exchange, and ends it when the partner is gone. */
  async whilePresent<T>(signal: AbortSignal, task: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { partner: peer, shard } = this.#subject
    return await whilePresent(this.#components, { peer, shard, moved: () => this.#moved() }, signal, task)
  }

  #moved(): number {
    const { bytesSent = 0, bytesReceived = 0 } = this.#channel ?? {}
    return this.#bytesSent + bytesSent + this.#bytesReceived + bytesReceived
  }

  /**
   * Opens a stream, runs the conversation within `ms` or for as long as values are moving, and ends the stream whatever
   * happens.
   */
  async onStream<T>(signal: AbortSignal, conversation: Conversation<T>, ms = this.#init.timeout): Promise<T> {
    const { transport } = this.#components
    const clock = progressClock(this.#components.clock, () => this.#moved())
    const { partner, bytes } = this.#subject
    try {
      return await settledDeadline(clock, ms, `an exchange with ${partner}`, signal, async inner => {
        const stream = await this.#soon('accept a stream', inner, soon =>
          transport.open(partner, this.#init.protocol, soon, bytes),
        )
        const channel = new MeteredChannel(stream, this.#components)
        this.#channel = channel
        const result = await conversation(channel, inner)
        channel.close().catch(error => channel.abort(error))
        return result
      })
    } catch (error) {
      this.#channel?.abort(asError(error))
      throw error
    } finally {
      if (this.#channel) this.#count(this.#channel)
      this.#channel = undefined
    }
  }

  /**
   * Resolves when the partner is ready. One that says nothing is given up long before the exchange's own deadline.
   * @throws ExchangeRefused
   */
  async untilReady<Answer extends { type: string }>(
    receive: (signal: AbortSignal) => Promise<Answer>,
    signal: AbortSignal,
  ): Promise<Answer> {
    const { clock, reputation } = this.#components
    const begun = clock.now()
    this.#offered = begun
    const first = await this.#soon('answer an offer', signal, receive)
    this.#isAnswered = true
    reputation.answered(this.#subject.partner, clock.now() - begun)
    return accepted(first.type === 'waiting' ? await receive(signal) : first)
  }

  /**
   * Asks on new streams what became of the exchange, until the responder answers or time is up.
   * @param cause the error that left the outcome unknown, which is thrown when time is up
   * @param question asks on one stream. An `ExchangeRefused` from it is an answer too.
   */
  async ask<T>(cause: unknown, signal: AbortSignal, question: Conversation<T>): Promise<T> {
    try {
      return await this.#askAgain(cause, signal, question)
    } catch (error) {
      if (!(error instanceof ExchangeRefused)) debug.state?.('exchange-in-doubt %s', this.#subject.partner)
      throw error
    }
  }

  /**
   * Records that the offer was withdrawn, because another exchange began first. A silent partner has cost time
   * nevertheless: where others ask often, this peer would otherwise pick one silent partner after the other.
   */
  withdraw(): void {
    const { clock, reputation } = this.#components
    if (!this.#isAnswered) reputation.waited(this.#subject.partner, clock.now() - (this.#offered ?? this.#begun))
  }

  /** Reports the exchange, once it is over. */
  record(outcome: ExchangeOutcome): void {
    const { clock, telemetry, reputation } = this.#components
    const { id, partner, shard } = this.#subject
    const bytes = { bytesSent: this.#bytesSent, bytesReceived: this.#bytesReceived }
    const ms = clock.now() - this.#begun
    if (outcome === 'ok' || outcome === 'timed-out')
      this.#components.onTransfer?.({ partner, bytes: this.#bytesSent + this.#bytesReceived, ms })
    if (outcome === 'ok') reputation.delivered(partner)
    else if (!HARMLESS.has(outcome)) reputation.failed(partner, ms)
    telemetry.record(exchangeEvent({ role: 'initiator', id, partner, shard, outcome, ...this.report, ...bytes, ms }))
  }

  async #askAgain<T>(cause: unknown, signal: AbortSignal, question: Conversation<T>): Promise<T> {
    const { clock, partners } = this.#components
    const { timeout } = this.#init
    const { partner, shard } = this.#subject
    const begun = clock.now()
    for (let pause = RETRY_PAUSE.first; ; pause = Math.min(2 * pause, RETRY_PAUSE.longest)) {
      await clock.sleep(Math.min(pause, timeout / 8), signal)
      const limit = partners(shard).includes(partner) ? timeout : Math.min(timeout, ASK_LOST_MS)
      const left = begun + limit - clock.now()
      if (left <= 0) throw cause
      try {
        return await this.onStream(signal, question, Math.min(left, timeout / 2))
      } catch (error) {
        if (error instanceof ExchangeRefused) throw error
      }
    }
  }

  /** Runs a task with the deadline within which a live partner answers. */
  async #soon<T>(what: string, signal: AbortSignal, task: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { clock, reputation } = this.#components
    const { partner } = this.#subject
    return await withDeadline(clock, reputation.patience(partner), `${partner} to ${what}`, signal, task)
  }

  #count(channel: MeteredChannel): void {
    this.#bytesSent += channel.bytesSent
    this.#bytesReceived += channel.bytesReceived
    this.#init.onBytes(channel)
  }
}

/**
 * Returns a generator of ids for a peer's exchanges. They depend on the date, because a partner may still remember
 * those of an earlier start of this peer.
 */
export function exchangeIds(
  { random, clock }: Pick<AveragerComponents, 'random' | 'clock'>,
  use: string,
): () => string {
  const stream = random.fork(use).fork(clock.date())
  return () => uuid(stream)
}
