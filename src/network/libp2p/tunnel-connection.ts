import type { AbortOptions } from '@libp2p/interface'
import { AbstractMultiaddrConnection, type AbstractMultiaddrConnectionInit, type SendResult } from '@libp2p/utils'
import { asError } from '../../core/errors.ts'
import { abortable } from '../../core/time/deadline.ts'
import type { Channel } from '../transport.ts'

/** Unsent bytes at which the sender is held back. */
const MOST_QUEUED = 256 * 1024

/** A stream through a relaying member, in the place of a socket. */
export class TunnelConnection extends AbstractMultiaddrConnection {
  readonly #channel: Channel
  readonly #signal = new AbortController().signal
  #sending = Promise.resolve()
  #queued = 0

  constructor(channel: Channel, init: AbstractMultiaddrConnectionInit) {
    super(init)
    this.#channel = channel
    this.#receive().catch(error => this.abort(asError(error)))
  }

  sendData(data: { subarray(): Uint8Array }): SendResult {
    const bytes = data.subarray()
    this.#queued += bytes.length
    this.#sending = this.#sending.then(() => this.#send(bytes)).catch(error => this.abort(asError(error)))
    return { sentBytes: bytes.length, canSendMore: this.#queued < MOST_QUEUED }
  }

  async sendClose(options?: AbortOptions): Promise<void> {
    await abortable(this.#sending, options?.signal ?? this.#signal)
    await this.#channel.close()
  }

  sendReset(error: Error): void {
    this.#channel.abort(error)
  }

  /** Does nothing, because the muxer above takes all that arrives, and has windows of its own. */
  sendPause(): void {}

  sendResume(): void {}

  async #send(bytes: Uint8Array): Promise<void> {
    await this.#channel.sendBulk([bytes], this.#signal)
    this.#queued -= bytes.length
    if (this.#queued === 0 && this.writableNeedsDrain) this.safeDispatchEvent('drain')
  }

  async #receive(): Promise<void> {
    for await (const chunk of this.#channel.receiveBulk(Infinity, this.#signal)) this.onData(chunk)
  }
}
