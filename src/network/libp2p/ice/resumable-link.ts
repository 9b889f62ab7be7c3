import type { Channel } from '../../transport.ts'

/** A frame is its kind, a float64 and, for data, the payload. Data has its number, and an acknowledgement the number after that of the frame it answers. */
const KIND = { data: 0, acknowledgement: 1 }
const HEADER_BYTES = 9

/** The largest payload of a frame, which must fit into one message of a `Channel`. */
export const PAYLOAD_BYTES: number = 33 * 1024

/** The limits on what is stored for sending again. SCTP itself has at most 1 MiB in flight. */
const MOST_UNACKNOWLEDGED = { bytes: 2 << 20, frames: 4096 }

/** Ticks without an acknowledgement on the channel after which a detour begins, and after which the channel is given up. */
const TICKS = { detour: 2, giveUp: 120 }

type Frame = Uint8Array<ArrayBuffer>
type Detour = Pick<Channel, 'send' | 'receive' | 'abort'>

export interface Detours {
  isAvailable(): boolean
  /** Opens a stream through the relay, which the other side passes to `serve`. */
  open(signal: AbortSignal): Promise<Detour>
}

export interface LinkEnds {
  sendDirectly(frame: Frame): void
  /** Gets each payload once and in order. */
  onPayload(payload: Uint8Array): void
  onAcknowledged(): void
}

/**
 * Carries a data channel's messages through the relay while the channel stalls, as usrsctp does for ten seconds after
 * it has lost a whole flight. It lies below Noise, so streams notice nothing. Both paths preserve order, and each
 * begins with the oldest unacknowledged frame: the receiver only has to drop what it has seen.
 */
export class ResumableLink {
  readonly #ends: LinkEnds
  readonly #detours: Detours
  readonly #unacknowledged: Frame[] = []
  /** The number of the oldest unacknowledged frame. */
  #first = 0
  #bytes = 0
  #expected = 0
  #stalledTicks = 0
  /** Ends the detour that is opening or in use. */
  #detour: AbortController | undefined
  #isRelaying = false
  /** The number of the next frame for the channel, which falls behind during a detour. */
  #nextDirect = 0
  #wakeDetour = (): void => {}

  constructor(ends: LinkEnds, detours: Detours) {
    this.#ends = ends
    this.#detours = detours
  }

  get hasRoom(): boolean {
    return this.#bytes < MOST_UNACKNOWLEDGED.bytes && this.#unacknowledged.length < MOST_UNACKNOWLEDGED.frames
  }

  get isDetoured(): boolean {
    return this.#detour !== undefined
  }

  send(payload: Uint8Array): void {
    const frame = frameOf(KIND.data, this.#first + this.#unacknowledged.length, payload)
    this.#unacknowledged.push(frame)
    this.#bytes += frame.length
    if (this.#detour) this.#wakeDetour()
    else this.#sendDirectly()
  }

  /** Takes a message of the channel. @returns the reply, if any @throws Error if it is malformed */
  receive(frame: Uint8Array): Frame | undefined {
    if (frame[0] === KIND.data) return this.#take(frame)
    this.#stalledTicks = 0
    this.#acknowledge(frame)
    // A channel that still works off its backlog would only stall again.
    if (this.#isRelaying && numberOf(frame, KIND.acknowledgement) < this.#nextDirect) return undefined
    this.endDetour()
    this.#sendDirectly()
    return undefined
  }

  /** Detects stalls and sends keepalives. Call it once a second. @throws Error if the channel does not recover */
  tick(): void {
    const isWaiting = this.#unacknowledged.length > 0 || this.#detour !== undefined
    if (isWaiting && ++this.#stalledTicks > TICKS.giveUp) throw new Error('The direct path has stalled')
    if (this.#stalledTicks >= TICKS.detour && !this.#detour) void this.#takeDetour()
    if (this.#unacknowledged.length === 0) this.send(new Uint8Array()) // a keepalive
  }

  /** Receives the other side's detour. Rejects when that ends. */
  async serve(detour: Detour, signal: AbortSignal): Promise<never> {
    await detour.send(frameOf(KIND.acknowledgement, this.#expected), signal)
    for (;;) await detour.send(this.#take(await detour.receive(signal)), signal)
  }

  endDetour(): void {
    this.#detour?.abort()
    this.#detour = undefined
    this.#isRelaying = false
    this.#wakeDetour()
  }

  #sendDirectly(): void {
    const unsent = this.#unacknowledged.slice(Math.max(0, this.#nextDirect - this.#first))
    this.#nextDirect = this.#first + this.#unacknowledged.length
    for (const frame of unsent) this.#ends.sendDirectly(frame)
  }

  /** Delivers a data frame if it is the next one expected. @returns the acknowledgement */
  #take(frame: Uint8Array): Frame {
    const number = numberOf(frame, KIND.data)
    if (number === this.#expected) {
      this.#expected++
      this.#ends.onPayload(frame.subarray(HEADER_BYTES))
    }
    return frameOf(KIND.acknowledgement, Math.min(number + 1, this.#expected))
  }

  #acknowledge(frame: Uint8Array): void {
    const count = Math.max(0, numberOf(frame, KIND.acknowledgement) - this.#first)
    if (count > this.#unacknowledged.length) throw new Error('The peer acknowledged frames that were never sent')
    for (const { length } of this.#unacknowledged.splice(0, count)) this.#bytes -= length
    this.#first += count
    this.#ends.onAcknowledged()
  }

  async #takeDetour(): Promise<void> {
    const own = new AbortController()
    this.#detour = own
    let detour: Detour | undefined
    try {
      detour = await this.#detours.open(own.signal)
      this.#acknowledge(await detour.receive(own.signal))
      own.signal.throwIfAborted()
      this.#isRelaying = true
      await Promise.race([this.#writeTo(detour, own.signal), this.#readFrom(detour, own.signal)])
    } catch {
      // The channel is back, or the next tick tries again.
      detour?.abort(new Error('The detour has ended'))
      if (this.#detour === own) this.endDetour()
    }
  }

  async #writeTo(detour: Detour, signal: AbortSignal): Promise<never> {
    for (let next = 0; ; ) {
      signal.throwIfAborted()
      next = Math.max(next, this.#first)
      const frame = this.#unacknowledged[next - this.#first]
      if (frame) {
        next++
        await detour.send(frame, signal)
      } else {
        await new Promise<void>(resolve => {
          this.#wakeDetour = resolve
        })
      }
    }
  }

  async #readFrom(detour: Detour, signal: AbortSignal): Promise<never> {
    for (;;) this.#acknowledge(await detour.receive(signal))
  }
}

function frameOf(kind: number, number: number, payload: Uint8Array = new Uint8Array()): Frame {
  const frame = new Uint8Array(HEADER_BYTES + payload.length)
  frame[0] = kind
  new DataView(frame.buffer).setFloat64(1, number)
  frame.set(payload, HEADER_BYTES)
  return frame
}

function numberOf(frame: Uint8Array, kind: number): number {
  const isWhole = frame[0] === kind && frame.length >= HEADER_BYTES
  const number = isWhole ? new DataView(frame.buffer, frame.byteOffset).getFloat64(1) : Number.NaN
  if (Number.isSafeInteger(number)) return number
  throw new Error('The peer sent a malformed frame')
}
