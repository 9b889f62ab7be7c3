import type { AbortOptions } from '@libp2p/interface'
import { AbstractMultiaddrConnection, type AbstractMultiaddrConnectionInit, type SendResult } from '@libp2p/utils'
import { pEvent } from 'p-event'
import { asError } from '../../../core/errors.ts'

/** What every browser takes as one message. */
const MESSAGE_BYTES = 64 * 1024

/** Bytes that wait in the channel: sending pauses at the most, and goes on at the least. Heartbeats queue behind them. */
const QUEUED = { least: 128 * 1024, most: 256 * 1024 }

/** ICE takes 30 seconds to notice a dead path, by when the swarm has given the peer up. Empty messages notice it in time. */
const KEEPALIVE = { ms: 1_000, mostMissed: 6 }

/** The part of `RTCDataChannel` that is used here: Node has no such type. */
export interface DataChannel extends EventTarget {
  binaryType: string
  bufferedAmountLowThreshold: number
  readonly bufferedAmount: number
  readonly readyState: string
  send(data: Uint8Array<ArrayBuffer>): void
  close(): void
}

/** A WebRTC data channel as libp2p's connections are. */
export class ChannelConnection extends AbstractMultiaddrConnection {
  readonly #channel: DataChannel
  /** Counted in timer ticks, so that a stall of this process is not held against the path. */
  #missed = 0

  constructor(channel: DataChannel, init: AbstractMultiaddrConnectionInit) {
    super({ ...init, maxMessageSize: MESSAGE_BYTES })
    this.#channel = channel
    channel.binaryType = 'arraybuffer'
    channel.bufferedAmountLowThreshold = QUEUED.least
    channel.addEventListener('message', event => {
      const { data } = event as MessageEvent
      this.#missed = 0
      if (data instanceof ArrayBuffer) this.onData(new Uint8Array(data))
      else this.abort(new Error('Expected bytes, got text'))
    })
    channel.addEventListener('bufferedamountlow', () => this.safeDispatchEvent('drain'))
    channel.addEventListener('close', () => this.onTransportClosed())
  }

  /** Resolves when bytes can be sent. */
  async opened(signal: AbortSignal): Promise<void> {
    if (this.#channel.readyState !== 'open') await pEvent(this.#channel, 'open', { signal, rejectionEvents: ['close'] })
    signal.throwIfAborted()
    const timer = setInterval(() => this.#keepAlive(), KEEPALIVE.ms)
    this.addEventListener('close', () => clearInterval(timer))
  }

  #keepAlive(): void {
    if (++this.#missed > KEEPALIVE.mostMissed) this.abort(new Error('The direct path has gone silent'))
    else this.sendData(new Uint8Array())
  }

  sendData(data: { subarray(): Uint8Array }): SendResult {
    const message = data.subarray() as Uint8Array<ArrayBuffer>
    try {
      this.#channel.send(message)
      return { sentBytes: message.length, canSendMore: this.#channel.bufferedAmount < QUEUED.most }
    } catch (error) {
      // A channel closes on another thread, before its event arrives. The layers above send from event listeners, where nobody catches.
      queueMicrotask(() => this.abort(asError(error)))
      return { sentBytes: 0, canSendMore: false }
    }
  }

  async sendClose(options?: AbortOptions): Promise<void> {
    if (this.#channel.readyState === 'closed') return
    const closed = pEvent(this.#channel, 'close', { ...options, rejectionEvents: [] })
    this.#channel.close()
    await closed
  }

  sendReset(): void {
    this.#channel.close()
  }

  /** A channel cannot hold the sender back: yamux does, stream by stream. */
  sendPause(): void {}
  sendResume(): void {}
}
