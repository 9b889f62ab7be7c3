import type { ProcessorTime } from '../core/machine/processor-time.ts'
import type { Clock } from '../core/time/clock.ts'
import { type Channel, type PeerId, receiveChunks, type TakeChunk } from '../network/transport.ts'

/** What an exchange took of this peer's link and processor. */
export interface Traffic {
  readonly bytesSent: number
  readonly bytesReceived: number
  /** Processor time of this thread while values were on their way, and in `meter`: coding, encryption and copying. */
  readonly processorMs?: number
  /** Bytes a millisecond at which values arrived; undefined if they arrived at once. */
  readonly throughput?: number | undefined
}

interface MeterComponents {
  clock: Clock
  processorTime?: (() => ProcessorTime) | undefined
}

/** When the first bytes of a transfer arrived, and how many came later. */
interface Arrivals {
  first?: number
  later: number
}

/** A channel that measures what its bulk bytes cost. */
export class MeteredChannel implements Channel, Traffic {
  readonly #channel: Channel
  readonly #c: MeterComponents
  processorMs = 0
  throughput: number | undefined
  /** Directions in which values are on their way, and the thread's time when the first of them began. */
  #busy = 0
  #since = 0

  constructor(channel: Channel, components: MeterComponents) {
    this.#channel = channel
    this.#c = components
  }

  get peer(): PeerId {
    return this.#channel.peer
  }

  get address(): string {
    return this.#channel.address
  }

  get copiesChunks(): boolean {
    return this.#channel.copiesChunks ?? false
  }

  get bytesSent(): number {
    return this.#channel.bytesSent
  }

  get bytesReceived(): number {
    return this.#channel.bytesReceived
  }

  send(message: Uint8Array, signal: AbortSignal): Promise<void> {
    return this.#channel.send(message, signal)
  }

  receive(signal: AbortSignal): Promise<Uint8Array> {
    return this.#channel.receive(signal)
  }

  sendBulk(source: Iterable<Uint8Array> | AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    return this.meter(() => this.#channel.sendBulk(source, signal))
  }

  async *receiveBulk(length: number, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const arrivals: Arrivals = { later: 0 }
    try {
      for await (const chunk of this.#channel.receiveBulk(length, signal)) {
        this.#count(chunk, arrivals)
        yield chunk
      }
    } finally {
      if (arrivals.first !== undefined) this.#end()
    }
    this.#measure(arrivals)
  }

  async receiveEach(length: number, take: TakeChunk, signal: AbortSignal): Promise<void> {
    const arrivals: Arrivals = { later: 0 }
    const counted: TakeChunk = chunk => {
      this.#count(chunk, arrivals)
      take(chunk)
    }
    try {
      await receiveChunks(this.#channel, length, counted, signal)
    } finally {
      if (arrivals.first !== undefined) this.#end()
    }
    this.#measure(arrivals)
  }

  /** Counts work on this channel's values that comes before or after their transfer. */
  async meter<T>(work: () => T | Promise<T>): Promise<T> {
    this.#begin()
    try {
      return await work()
    } finally {
      this.#end()
    }
  }

  close(): Promise<void> {
    return this.#channel.close()
  }

  abort(error: Error): void {
    this.#channel.abort(error)
  }

  /** Counts a chunk that has arrived. Neither time nor throughput include the wait for the first bytes. */
  #count({ byteLength }: Uint8Array, arrivals: Arrivals): void {
    const now = this.#c.clock.now()
    if (arrivals.first === undefined) {
      arrivals.first = now
      this.#begin()
    } else if (now > arrivals.first) arrivals.later += byteLength
  }

  #measure({ first, later }: Arrivals): void {
    if (first !== undefined && later > 0) this.throughput = later / (this.#c.clock.now() - first)
  }

  #begin(): void {
    if (this.#busy === 0) this.#since = this.#threadTime()
    this.#busy += 1
  }

  #end(): void {
    this.#busy -= 1
    if (this.#busy === 0) this.processorMs += this.#threadTime() - this.#since
  }

  #threadTime(): number {
    return this.#c.processorTime?.().thread ?? 0
  }
}
