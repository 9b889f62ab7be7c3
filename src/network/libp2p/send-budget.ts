/** Bytes per round. The minimum takes a second on the slowest link; the maximum is a yamux window. */
const BUDGET = { min: 32 * 1024, initial: 64 * 1024, max: 4 * 1024 * 1024 }

/** A round should last this long, given the idle round trip: any shorter than that, and the link would run dry. */
const targetMs = (idleMs: number): number => 200 + 1.5 * Math.min(idleMs, 600)

/** Per round. A traffic shaper lets a first burst through much faster than what follows. */
const MAX_GROWTH = 4

/**
 * Limits the bulk data in flight on one connection to what its path delivers in a few hundred milliseconds. Heartbeats share that
 * connection, and would otherwise queue behind megabytes in socket buffers and relays.
 *
 * Each round sends a ping and then a budget of bytes, and ends with the pong. The ping queues behind the previous round's bytes, so its
 * round trip gives their delivery rate, and with it the next budget. The receiver only has to answer pings, as every release does.
 */
export class SendBudget {
  readonly #ping: () => Promise<number>
  readonly #waiting = new Set<() => void>()
  #budget = BUDGET.initial
  #spent = 0
  #isMeasuring = false

  /** @param ping resolves with the round trip in milliseconds, and rejects if the connection is closing */
  constructor(ping: () => Promise<number>) {
    this.#ping = ping
  }

  /** Returns how many of `bytes` may be sent now. If none, `onRoom` is called when the next round begins. */
  take(bytes: number, onRoom: () => void): number {
    if (!this.#isMeasuring) void this.#measure()
    const granted = Math.min(bytes, this.#budget - this.#spent)
    this.#spent += granted
    if (granted === 0) this.#waiting.add(onRoom)
    return granted
  }

  /** Runs rounds until one carries nothing. */
  async #measure(): Promise<void> {
    this.#isMeasuring = true
    try {
      const target = targetMs(await this.#ping())
      while (this.#spent > 0) {
        const bytes = this.#nextRound()
        this.#adapt(bytes, target / (await this.#ping()))
      }
    } catch {
      this.#nextRound() // writers learn from their streams that the connection has ended
    }
    this.#isMeasuring = false
  }

  /** Returns the bytes of the round that has ended. */
  #nextRound(): number {
    const bytes = this.#spent
    this.#spent = 0
    for (const onRoom of this.#waiting) onRoom()
    this.#waiting.clear()
    return bytes
  }

  /** @param speed of the delivery of `bytes`, relative to the target */
  #adapt(bytes: number, speed: number): void {
    const deliverable = Math.floor(bytes * Math.min(speed, MAX_GROWTH))
    // A small round that was on time says nothing against a larger one, and a late pong may only mean a busy process.
    const least = speed >= 1 ? this.#budget : Math.floor(this.#budget / 2)
    this.#budget = Math.min(BUDGET.max, Math.max(BUDGET.min, least, deliverable))
  }
}
