import type { Clock } from '../../core/time/clock.ts'
import { abortable, withDeadline } from '../../core/time/deadline.ts'
import type { PeerId } from '../../network/transport.ts'
import { ExchangeRefused } from '../failure.ts'

/**
 * Proven partners go first. When they have had the turn for this many times as long as the last unproven one, an unproven one goes before
 * them: it would never get in where proven ones always wait.
 */
const OTHERS_SHARE = 20

interface Waiter {
  peer: PeerId
  /** The address of the partner's host. Places count by host, because identities are free and hosts are not. */
  address: string
  /** Whether the peer has delivered before. */
  isProven: boolean
  /** The id of the partner's exchange. */
  id: string
  /** Whether the partner asks about an exchange that this peer may have applied. */
  urgent: boolean
  /** Called if its turn does not come at once. */
  onWait?(): void
  enter(): void
  /** Called when another partner gets this one's place in the queue. */
  giveUp(): void
}

/** A partner that asks for a turn. */
export type Partner = Omit<Waiter, 'enter' | 'giveUp'>

/**
 * Lets one exchange at a time use a peer's buffers and change its parameters, whoever initiated it. Two at once would both
 * correct the same deviation.
 *
 * A peer whose offer waits at its partner begins with whoever asks first, and withdraws the offer. Where two peers offer to each other,
 * the lower id goes first.
 */
export class Turns {
  readonly #clock: Clock
  readonly #capacity: number
  /** The exchange under way. */
  #turn: { isProven: boolean; begun: number } | undefined
  /** Milliseconds of proven partners' turns before an unproven one goes first. */
  #owed = 0
  /** This peer's own exchange, while its partner has not answered the offer. */
  #offered: { partner: PeerId; id: string; overtaken: AbortController } | undefined
  readonly #waiting: Waiter[] = []
  readonly #idle: (() => void)[] = []

  /** @param capacity how many proven partners may wait, and how many others behind them */
  constructor(clock: Clock, capacity: number) {
    this.#clock = clock
    this.#capacity = capacity
  }

  /** Whether a partner may enter or wait now. An urgent one may wait beyond the capacity. */
  admits(partner: Partner): boolean {
    if (!this.#turn && this.#waiting.length === 0) return true
    if (this.#waiting.some(({ peer }) => peer === partner.peer)) return false
    return partner.urgent || this.#alike(partner).length < this.#capacity || this.#crowding(partner) !== undefined
  }

  /**
   * Waits for a partner's turn. Urgent partners go first, then proven ones, then the rest. Call the returned function
   * when the exchange is over.
   * @throws MurmurError `TIMED_OUT` after `ms`; ExchangeRefused if a partner from another host gets the place
   */
  async enter(partner: Partner, ms: number, signal: AbortSignal): Promise<() => void> {
    const turn = Promise.withResolvers<void>()
    const giveUp = () => turn.reject(new ExchangeRefused('busy'))
    const waiter = { ...partner, enter: turn.resolve, giveUp }
    if (!partner.urgent && this.#alike(partner).length >= this.#capacity) this.#crowding(partner)?.giveUp()
    const behind = this.#waiting.findIndex(other => rank(other) > rank(waiter))
    this.#waiting.splice(partner.urgent ? 0 : behind < 0 ? this.#waiting.length : behind, 0, waiter)
    this.#next()
    if (this.#waiting.includes(waiter)) {
      partner.onWait?.()
      await withDeadline(this.#clock, ms, 'waiting for another exchange', signal, () => turn.promise).catch(error => {
        const at = this.#waiting.indexOf(waiter)
        if (at >= 0) this.#waiting.splice(at, 1)
        else this.#leave() // the turn came together with the deadline: pass it on
        throw error
      })
    }
    return this.#leaveOnce()
  }

  /** Resolves as soon as no exchange is under way. */
  async idle(signal: AbortSignal): Promise<void> {
    while (this.#turn) {
      const idle = Promise.withResolvers<void>()
      this.#idle.push(idle.resolve)
      await abortable(idle.promise, signal)
    }
  }

  /**
   * Records that this peer offers an exchange of its own; `begin` or `withdraw` must follow. The returned signal fires
   * when a partner's exchange begins first.
   */
  offer(id: string, partner: PeerId): AbortSignal {
    const overtaken = new AbortController()
    if (this.#turn) overtaken.abort(new ExchangeRefused('busy'))
    else this.#offered = { id, partner, overtaken }
    return overtaken.signal
  }

  /**
   * Takes the turn for this peer's offer, once the partner is ready. Call the returned function when the exchange is
   * over.
   */
  begin(): () => void {
    this.#offered = undefined
    this.#turn = { isProven: true, begun: this.#clock.now() }
    return this.#leaveOnce()
  }

  /** Drops this peer's offer, which came to nothing. */
  withdraw(): void {
    this.#offered = undefined
    this.#next()
  }

  /** The waiters that compete for the same places as this partner. */
  #alike({ isProven }: Partner): Waiter[] {
    return this.#waiting.filter(other => !other.urgent && other.isProven === isProven)
  }

  /**
   * Finds the waiter that must make way for a partner whose host has no place yet: the latest one from a host with
   * several.
   */
  #crowding(partner: Partner): Waiter | undefined {
    const alike = this.#alike(partner)
    const placesOf = (address: string) => alike.filter(other => other.address === address).length
    return placesOf(partner.address) > 0 ? undefined : alike.findLast(({ address }) => placesOf(address) > 1)
  }

  #leaveOnce(): () => void {
    let left = false
    return () => {
      if (!left) this.#leave()
      left = true
    }
  }

  #leave(): void {
    const { isProven, begun } = this.#turn!
    const ms = Math.max(1, this.#clock.now() - begun)
    this.#owed = isProven ? this.#owed - ms : Math.max(this.#owed, OTHERS_SHARE * ms)
    this.#turn = undefined
    this.#next()
    if (!this.#turn) for (const wake of this.#idle.splice(0)) wake()
  }

  #next(): void {
    if (this.#turn) return
    const own = this.#offered
    const ready = this.#waiting.filter(({ peer, id, urgent }) => urgent || peer !== own?.partner || id < own.id)
    const unproven = this.#owed > 0 || ready[0]?.urgent ? undefined : ready.find(({ isProven }) => !isProven)
    const next = unproven ?? ready[0]
    if (!next) return
    this.#turn = { isProven: next.isProven, begun: this.#clock.now() }
    this.#offered = undefined
    own?.overtaken.abort(new ExchangeRefused('busy'))
    this.#waiting.splice(this.#waiting.indexOf(next), 1)
    next.enter()
  }
}

function rank({ urgent, isProven }: Partner): number {
  return urgent ? 0 : isProven ? 1 : 2
}
