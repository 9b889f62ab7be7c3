import { asError, isErrorCode, MurmurError } from '../../core/errors.ts'
import { SLOWEST_LINK } from '../../core/mesh/slowest-link.ts'
import { settledDeadline } from '../../core/time/deadline.ts'
import { progressClock } from '../../core/time/progress-clock.ts'
import { hostOfChannel } from '../../network/host.ts'
import { sendMessage } from '../../network/messages.ts'
import type { Channel, PeerId } from '../../network/transport.ts'
import type { AveragerComponents, ExchangeOutcome } from '../averager.ts'
import { ExchangeRefused, type ExchangeReport, exchangeEvent, failureOf } from '../failure.ts'
import { MeteredChannel, type Traffic } from '../metered-channel.ts'
import { Decisions } from './decisions.ts'
import { type Offer, type Refusal, VERSION } from './offer.ts'
import { Turns } from './turns.ts'
import { type Present, whilePresent } from './while-present.ts'

/** The number of partners that may wait while another is answered. */
const WAITING_PARTNERS = 3

/** A partner that has proven nothing gets the timeout divided by this, since others wait for their turn. */
const UNPROVEN_SHARE = 5

/** Milliseconds between two checks of a slow partner's pace. */
const LOOK_MS = 1000

/**
 * The steps that a partner may have to wait for: one to read its values, if it cannot do so at any time, and one to
 * judge those that it got.
 */
const STEPS = 2

/** Milliseconds in which a partner can withdraw its offer: its message and this peer's have crossed. */
const WITHDRAWAL_MS = 1000

/**
 * Lets an exchange say when it is the partner's turn, so that only the partner's own time is held against it. Call
 * `begins` before `ends`.
 */
export interface PartnersTurn {
  /** Says that this peer has done what others have to wait for, such as a step. What is left is up to the partner. */
  begins(): void
  /**
   * Says that the partner has done its share, and the rest takes this peer's time. Do not call it if the partner has
   * work until the end.
   */
  ends(): void
}

export interface IncomingExchangesInit {
  /** Milliseconds for each exchange, extended while its values are moving. */
  timeout: number
  /** Milliseconds that this peer's steps take: a partner's may take as long. */
  stepMs(): number
  /** Milliseconds that a partner waits for its turn at most. @default half of the timeout */
  patience?(): number
  /** Whether offers are refused for a while. @default never */
  isOverdrawn?(): boolean
  /** Whether offers are refused for just a moment, so that partners need not back off. @default never */
  isHeld?: (() => boolean) | undefined
  /** Called with each stream when it is over. */
  onBytes(traffic: Traffic): void
}

type IncomingComponents = Pick<
  AveragerComponents,
  'onTransfer' | 'clock' | 'processorTime' | 'telemetry' | 'run' | 'reputation' | 'partners' | 'recheck'
>

/**
 * Exchanges as their responder sees them: answers one at a time, decides whether it happens, and remembers the decision for
 * as long as the initiator may ask.
 */
export class IncomingExchanges<Answer> {
  /** The answers to exchanges that were applied. An initiator asks for two timeouts at most. */
  readonly decisions: Decisions<Answer>
  /** An initiator that shares buffers with the responder takes turns with it. */
  readonly turns: Turns
  readonly #components: IncomingComponents
  readonly #init: IncomingExchangesInit
  #refusing = false

  constructor(components: IncomingComponents, init: IncomingExchangesInit) {
    this.#components = components
    this.#init = init
    this.turns = new Turns(components.clock, WAITING_PARTNERS)
    this.decisions = new Decisions(components.clock, 2 * init.timeout)
  }

  /** Finishes what is under way and answers questions about it, but accepts nothing new. */
  refuseOffers(): void {
    this.#refusing = true
  }

  /** Runs the conversation on one stream; a failure other than a refusal resets the stream, nothing is thrown. */
  async onStream(
    stream: Channel,
    signal: AbortSignal,
    conversation: (channel: MeteredChannel, signal: AbortSignal) => Promise<void>,
  ): Promise<void> {
    const clock = progressClock(this.#components.clock, () => stream.bytesSent + stream.bytesReceived)
    const channel = new MeteredChannel(stream, this.#components)
    try {
      await settledDeadline(clock, this.#init.timeout, 'an exchange', signal, inner => conversation(channel, inner))
    } catch (error) {
      if (!(error instanceof ExchangeRefused)) channel.abort(asError(error))
    } finally {
      this.#init.onBytes(channel)
    }
  }

  /**
   * Answers an offer: refuses it, or is ready and runs the exchange. Reports what it came to.
   * @param accepted what the offer is about, or why it is refused
   */
  async answerOffer<Accepted extends object>(
    channel: Channel,
    offer: Offer,
    accepted: Accepted | Refusal,
    signal: AbortSignal,
    exchange: (accepted: Accepted, report: ExchangeReport, part: PartnersTurn) => Promise<void>,
  ): Promise<void> {
    const { clock, telemetry, onTransfer } = this.#components
    const begun = clock.now()
    const offered = channel.bytesReceived
    const report: ExchangeReport = { weight: 0, staleness: 0, distance: 0 }
    const record = (outcome: ExchangeOutcome) => {
      const { peer: partner, bytesSent, bytesReceived } = channel
      const { id, shard } = offer
      const ms = clock.now() - begun
      if (outcome === 'ok') onTransfer?.({ partner, bytes: bytesSent + bytesReceived, ms })
      telemetry.record(
        exchangeEvent({ role: 'responder', id, partner, shard, outcome, ...report, bytesSent, bytesReceived, ms }),
      )
    }
    try {
      const subject = this.#whyRefused(channel.peer, offer) ?? accepted
      if (typeof subject === 'string') return await refuse(channel, subject, signal)
      let told: Promise<void> | undefined
      const onWait = () => {
        told = sendMessage(channel, { type: 'waiting' }, signal)
        told.catch(() => {}) // what follows fails too
      }
      await this.inTurn(channel, { id: offer.id, urgent: false, onWait }, signal, async () => {
        await told
        await sendMessage(channel, { type: 'ready' }, signal)
        await this.#watched(channel, offer.shard, signal, part => exchange(subject, report, part))
      })
      record('ok')
    } catch (error) {
      if (!isWithdrawn(error, channel, offered)) record(failureOf(error))
      throw error
    }
  }

  /** Runs an exchange in which the partner is to do its share soon, as others wait for it. */
  async #watched(
    channel: Channel,
    shard: string,
    signal: AbortSignal,
    exchange: (part: PartnersTurn) => Promise<void>,
  ): Promise<void> {
    const { clock, reputation } = this.#components
    const { peer, bytesReceived: offered } = channel
    const [begins, ends] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const exchanged = exchange({ begins: begins.resolve, ends: ends.resolve })
    let begun: number | undefined
    try {
      await Promise.race([exchanged, begins.promise])
      begun = clock.now()
      const partner = { peer, shard, moved: () => channel.bytesSent + channel.bytesReceived }
      // Where the stream breaks, the exchange itself says what it came to: it may have been applied before.
      await whilePresent(this.#components, partner, signal, async present => {
        present.addEventListener('abort', () => signal.aborted || channel.abort(present.reason), { once: true })
        await this.#inTime(partner, error => channel.abort(error), Promise.race([exchanged, ends.promise]))
      })
      await exchanged
    } catch (error) {
      await exchanged.catch(() => {}) // decided at the last moment, it still reads the buffers that the next one gets
      const ms = begun === undefined ? 0 : clock.now() - begun
      if (isWithdrawn(error, channel, offered)) {
        if (ms < WITHDRAWAL_MS) reputation.withdrew(peer, ms)
        else {
          reputation.wasted(peer, ms)
          throw new ExchangeRefused('timed-out') // it withheld the turn from others
        }
      } else if (!(error instanceof ExchangeRefused) && !this.#isOwnFault(error, ms)) reputation.wasted(peer, ms)
      throw error
    }
    reputation.delivered(peer)
  }

  /**
   * Waits for a partner's share of an exchange, and breaks the stream when its time is over and values hardly come any
   * more. Over a slow link they take long, and a partner that is always cut off could never prove itself.
   */
  async #inTime({ peer, moved }: Present, breakOff: (error: Error) => void, part: Promise<void>): Promise<void> {
    const { clock } = this.#components
    const done = new AbortController()
    let late: Error | undefined
    const watch = async () => {
      const [begun, before] = [clock.now(), moved()]
      await clock.sleep(this.#limitFor(peer), done.signal)
      while (moved() - before >= SLOWEST_LINK * (clock.now() - begun)) await clock.sleep(LOOK_MS, done.signal)
      late = new MurmurError({ code: 'TIMED_OUT', message: `Timed out: an exchange of ${peer}` })
      breakOff(late)
    }
    watch().catch(() => {}) // the partner was done first
    try {
      await part
    } catch (error) {
      throw late ?? error
    } finally {
      done.abort('done')
    }
  }

  /** Whether this peer stood still, or the time for the exchange was over before the partner had enough of it. */
  #isOwnFault(error: unknown, ms: number): boolean {
    if (isErrorCode(error, 'CANCELLED')) return true
    return failureOf(error) === 'timed-out' && ms < this.#init.timeout / UNPROVEN_SHARE
  }

  /**
   * Milliseconds that a partner may take for its share at any pace. One that is known to deliver gets the whole
   * timeout.
   */
  #limitFor(peer: PeerId): number {
    const { timeout, stepMs } = this.#init
    if (this.#components.reputation.isProven(peer)) return timeout
    return Math.min(timeout, timeout / UNPROVEN_SHARE + STEPS * stepMs())
  }

  /**
   * Runs a task when no other exchange uses this peer's buffers.
   * @param turn describes the request. An urgent one goes before offers that wait.
   * @throws ExchangeRefused if too many wait, or the turn does not come in time
   */
  async inTurn(
    channel: Channel,
    turn: { id: string; urgent: boolean; onWait?: () => void },
    signal: AbortSignal,
    task: () => Promise<void>,
  ): Promise<void> {
    const { peer } = channel
    const { urgent } = turn
    const partner = {
      peer,
      address: hostOfChannel(channel),
      isProven: this.#components.reputation.isProven(peer),
      ...turn,
    }
    if (!this.turns.admits(partner)) return await refuse(channel, 'busy', signal)
    const { timeout, patience } = this.#init
    const ms = Math.min(timeout / 2, urgent || !patience ? Infinity : patience())
    const leave = await this.turns.enter(partner, ms, signal).catch((error: unknown) => {
      signal.throwIfAborted()
      if (isErrorCode(error, 'TIMED_OUT') || error instanceof ExchangeRefused) return refuse(channel, 'busy', signal)
      throw error
    })
    try {
      // Whoever waits for a second turn may have wasted the first one meanwhile.
      if (!urgent && !this.#components.reputation.deserves(peer)) return await refuse(channel, 'busy', signal)
      await task()
    } finally {
      leave()
    }
  }

  #whyRefused(peer: PeerId, { id, run, version }: Offer): Refusal | undefined {
    if (this.#refusing || this.#init.isHeld?.()) return 'cancelled'
    if (run !== this.#components.run || version !== VERSION) return 'mismatch'
    if (this.decisions.find(peer, id)) return 'invalid'
    return this.#init.isOverdrawn?.() || !this.#components.reputation.deserves(peer) ? 'busy' : undefined
  }
}

/** Whether the partner ended the stream after its offer: it has begun another exchange first, and this one never began. */
function isWithdrawn(error: unknown, channel: Channel, offered: number): boolean {
  return failureOf(error) === 'broken' && channel.bytesReceived === offered
}

/** Answers that nothing happens, and ends the exchange. */
export async function refuse(channel: Channel, reason: Refusal, signal: AbortSignal): Promise<never> {
  await sendMessage(channel, { type: 'refused', reason }, signal)
  throw new ExchangeRefused(reason)
}
