import type { TLSSocket } from 'node:tls'

/**
 * Milliseconds for which the opener leaves an unused lane open. The other side waits twice as long, so it never closes
 * one that is being reused.
 */
const IDLE_MS = 120_000

/**
 * The largest number of idle lanes to one peer. Back-to-back exchanges alternate between two, because a responder ends
 * its stream only after its step.
 */
const MAX_IDLE = 4

/** Announces the next stream on a lane: in some protocols the opener only listens. */
const NEXT_STREAM = Uint8Array.of(1)

/** Lanes that this peer opened to one other, between their streams. Reuse saves both handshakes and TCP's slow start. */
export class IdleLanes {
  /** The idle lanes, the most recently used last. */
  #lanes: { protocol: string; tls: TLSSocket; wake(): void }[] = []

  add(protocol: string, tls: TLSSocket): void {
    this.#lanes = this.#lanes.filter(lane => lane.tls.writable)
    if (this.#lanes.length === MAX_IDLE) this.#lanes.shift()!.tls.destroy()
    this.#lanes.push({ protocol, tls, wake: park(tls, IDLE_MS, () => tls.destroy()) })
  }

  /** Begins a new stream on the protocol's most recently used lane, if there is one. */
  take(protocol: string): TLSSocket | undefined {
    const lane = this.#lanes.findLast(each => each.protocol === protocol && each.tls.writable)
    if (!lane) return undefined
    this.#lanes = this.#lanes.filter(each => each !== lane)
    lane.wake()
    lane.tls.write(NEXT_STREAM)
    return lane.tls
  }
}

/** Calls `serve` when a lane's opener begins another stream on it. This is for the side that did not open the lane. */
export function onNextStream(tls: TLSSocket, serve: () => void): void {
  const wake = park(tls, 2 * IDLE_MS, chunk => {
    wake()
    if (chunk[0] !== NEXT_STREAM[0]) return void tls.destroy()
    tls.unshift(chunk.subarray(NEXT_STREAM.length))
    serve()
  })
}

/** Closes a socket after `ms`. Returns a function that cancels this, and leaves the socket paused. */
function park(tls: TLSSocket, ms: number, onData: (chunk: Buffer) => void): () => void {
  const expire = () => tls.destroy()
  tls.setTimeout(ms).on('timeout', expire).on('data', onData).resume()
  return () => tls.setTimeout(0).off('timeout', expire).off('data', onData).pause()
}
