/**
 * The bounds of the window, in bytes. `base` comes on top of the measured amount, so that two directions, each delaying
 * the other's pongs, converge to equal shares. The maximum is a yamux window.
 */
const WINDOW = { base: 16 * 1024, initial: 64 * 1024, max: 4 * 1024 * 1024 }

/**
 * The round trip to aim for under load. With this margin the link stays full despite router queues in both directions
 * and retransmissions.
 */
const targetMs = (minRttMs: number): number => 300 + 2 * minRttMs

/** A write of up to this many bytes is a control message, and does not wait for the connection's `SendWindow`. */
export const UNPACED_BYTES = 16 * 1024

export interface SendWindowComponents {
  now(): number
  /** Sends a ping behind the data so far. Its pong must lead to `onPong`. */
  ping(): void
  /** Milliseconds of the latest keep-alive ping; negative before the first, which precedes all data. */
  keepAliveRtt(): number
}

/**
 * Limits the bulk data in flight on one connection to what its path delivers in a few hundred milliseconds. Heartbeats share that
 * connection, and would otherwise queue behind megabytes in socket buffers and relays.
 *
 * A ping follows each chunk, and its pong acknowledges the chunk end to end. The receiver only has to answer pings.
 */
export class SendWindow {
  readonly #c: SendWindowComponents
  readonly #waiting = new Set<() => void>()
  /**
   * The chunks whose pong has not come, the oldest first. Each notes the bytes that were in flight once it was sent.
   */
  readonly #unacknowledged: { bytes: number; inFlight: number; sentAt: number }[] = []
  #size = WINDOW.initial
  #inFlight = 0
  #minRttMs = Infinity

  constructor(components: SendWindowComponents) {
    this.#c = components
  }

  /** The size of the largest chunk that may be sent now. If it is 0, `onRoom` is called when that changes. */
  room(onRoom: () => void): number {
    if (this.#inFlight < this.#size) return Math.ceil(this.#size / 4)
    this.#waiting.add(onRoom)
    return 0
  }

  onSent(bytes: number): void {
    this.#inFlight += bytes
    this.#unacknowledged.push({ bytes, inFlight: this.#inFlight, sentAt: this.#c.now() })
    this.#c.ping()
  }

  onPong(): void {
    const chunk = this.#unacknowledged.shift()
    if (!chunk) return
    const [rtt, keepAlive] = [this.#c.now() - chunk.sentAt, this.#c.keepAliveRtt()]
    this.#minRttMs = Math.min(this.#minRttMs, rtt, keepAlive < 0 ? Infinity : keepAlive)
    const speed = targetMs(this.#minRttMs) / rtt
    const goal = Math.min(WINDOW.max, WINDOW.base + chunk.inFlight * speed)
    // At most triples or halves in a round trip. A punctual chunk never shrinks it: the writer may have had no more to send.
    this.#size += Math.max(speed < 1 ? -chunk.bytes / 2 : 0, Math.min(goal - this.#size, 2 * chunk.bytes))
    this.#inFlight -= chunk.bytes
    if (this.#inFlight >= this.#size) return
    for (const onRoom of this.#waiting) onRoom()
    this.#waiting.clear()
  }
}
