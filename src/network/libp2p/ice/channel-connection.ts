import type { AbortOptions } from '@libp2p/interface'
import { AbstractMultiaddrConnection, type AbstractMultiaddrConnectionInit, type SendResult } from '@libp2p/utils'
import { pEvent } from 'p-event'
import { asError } from '../../../core/errors.ts'
import { type Detours, PAYLOAD_BYTES, ResumableLink } from './resumable-link.ts'

/** Bytes that wait in the channel: sending pauses at the most, and goes on at the least. Heartbeats queue behind them. */
const QUEUED = { least: 128 * 1024, most: 256 * 1024 }

/**
 * The queued bytes at which the connection is aborted. Only a peer that sends and never reads its acknowledgements
 * reaches this.
 */
const OVERFLOW_BYTES = 4 << 20

/**
 * The interval of keepalive messages, and how many may be missed. ICE takes 30 seconds to notice a dead path, by
 * when the swarm has given the peer up.
 */
const KEEPALIVE = { ms: 1_000, mostMissed: 6 }

/** The keepalives that may be missed where there is no relay to fall back on, so that a stall is waited out. */
const MOST_MISSED_ALONE = 25

export interface ChannelInit extends AbstractMultiaddrConnectionInit {
  /** The way through the relay for when the channel stalls. */
  detours: Detours
}

/** The members of `RTCDataChannel` that are used here: Node has no such type. */
export interface DataChannel extends EventTarget {
  binaryType: string
  bufferedAmountLowThreshold: number
  readonly bufferedAmount: number
  readonly readyState: string
  send(data: Uint8Array<ArrayBuffer>): void
  close(): void
}

/** Adapts a WebRTC data channel to libp2p's interface for raw connections. */
export class ChannelConnection extends AbstractMultiaddrConnection {
  readonly link: ResumableLink
  readonly #detours: Detours
  readonly #channel: DataChannel
  /**
   * The keepalives missed in a row. They are counted in timer ticks, so that a stall of this process is not held
   * against the path.
   */
  #missed = 0

  constructor(channel: DataChannel, { detours, ...init }: ChannelInit) {
    super({ ...init, maxMessageSize: PAYLOAD_BYTES })
    this.#channel = channel
    this.#detours = detours
    this.link = this.#linkWith(detours)
    channel.binaryType = 'arraybuffer'
    channel.bufferedAmountLowThreshold = QUEUED.least
    channel.addEventListener('message', event => {
      const { data } = event as MessageEvent
      this.#missed = 0
      if (!(data instanceof ArrayBuffer)) this.abort(new Error('Expected bytes, got text'))
      else this.#receiveFrame(new Uint8Array(data))
    })
    channel.addEventListener('bufferedamountlow', () => this.#drainIfRoom())
    channel.addEventListener('close', () => this.onTransportClosed())
  }

  /** Resolves when bytes can be sent. */
  async opened(signal: AbortSignal): Promise<void> {
    if (this.#channel.readyState !== 'open') await pEvent(this.#channel, 'open', { signal, rejectionEvents: ['close'] })
    signal.throwIfAborted()
    const timer = setInterval(() => this.#keepAlive(), KEEPALIVE.ms)
    this.addEventListener('close', () => clearInterval(timer))
  }

  #linkWith(detours: Detours): ResumableLink {
    this.addEventListener('close', () => this.link.endDetour())
    const onPayload = (payload: Uint8Array): void => {
      this.#missed = 0
      this.onData(payload)
    }
    const onAcknowledged = (): void => {
      this.#missed = 0
      this.#drainIfRoom()
    }
    return new ResumableLink({ sendDirectly: frame => this.#sendDirectly(frame), onPayload, onAcknowledged }, detours)
  }

  #keepAlive(): void {
    const most = this.#detours.isAvailable() ? KEEPALIVE.mostMissed : MOST_MISSED_ALONE
    if (++this.#missed > most) this.abort(new Error('The direct path has gone silent'))
    else this.#guarded(() => this.link.tick())
  }

  sendData(data: { subarray(): Uint8Array }): SendResult {
    const message = data.subarray() as Uint8Array<ArrayBuffer>
    this.link.send(message)
    return { sentBytes: message.length, canSendMore: this.#hasRoom() }
  }

  #sendDirectly(message: Uint8Array<ArrayBuffer>): void {
    this.#guarded(() => this.#channel.send(message))
  }

  #receiveFrame(frame: Uint8Array): void {
    const reply = this.#guarded(() => this.link.receive(frame))
    try {
      if (this.#channel.bufferedAmount > OVERFLOW_BYTES) this.abort(new Error('The peer reads nothing'))
      else if (reply) this.#channel.send(reply)
    } catch {
      // Messages can precede the `open` event, and follow the channel's end. Aborting would discard the peer's last ones.
    }
  }

  #hasRoom(): boolean {
    if (!this.link.hasRoom) return false
    return this.link.isDetoured || this.#guarded(() => this.#channel.bufferedAmount < QUEUED.most) === true
  }

  #drainIfRoom(): void {
    if (this.writableNeedsDrain && this.#hasRoom()) this.safeDispatchEvent('drain')
  }

  /**
   * Runs an action, and aborts the connection if it throws. A channel closes on another thread, before its event
   * arrives, and the layers above send from event listeners, where nobody catches.
   */
  #guarded<T>(action: () => T): T | undefined {
    try {
      return action()
    } catch (error) {
      queueMicrotask(() => this.abort(asError(error)))
      return undefined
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

  /** Does nothing, because a data channel cannot hold the sender back. yamux does that, stream by stream. */
  sendPause(): void {}
  sendResume(): void {}
}
