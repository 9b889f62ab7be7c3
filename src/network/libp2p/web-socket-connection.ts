import type { Duplex } from 'node:stream'
import type { AbortOptions } from '@libp2p/interface'
import { AbstractMultiaddrConnection, type AbstractMultiaddrConnectionInit, type SendResult } from '@libp2p/utils'
import { pEvent } from 'p-event'
import type { WebSocket } from 'ws'

/** The largest WebSocket message. A larger one ends its connection, since noise sends at most 64 KiB in one piece. */
export const MAX_MESSAGE_BYTES = 256 * 1024

/**
 * Adapts a WebSocket to libp2p's interface for raw connections. Unlike libp2p's own adapter, it holds the sender back.
 */
export class WebSocketConnection extends AbstractMultiaddrConnection {
  readonly #webSocket: WebSocket
  readonly #socket: Duplex

  constructor(webSocket: WebSocket, socket: Duplex, init: AbstractMultiaddrConnectionInit) {
    super(init)
    this.#webSocket = webSocket
    this.#socket = socket
    webSocket.on('message', (data: Buffer) => this.onData(data))
    webSocket.on('error', error => this.abort(error))
    webSocket.on('close', () => this.onTransportClosed())
    socket.on('drain', () => this.safeDispatchEvent('drain'))
  }

  sendData(chunks: Iterable<Uint8Array>): SendResult {
    let sentBytes = 0
    // Noise's length prefix is a chunk of its own, and must not become a packet of its own.
    this.#socket.cork()
    for (const chunk of chunks) {
      this.#webSocket.send(chunk)
      sentBytes += chunk.byteLength
      if (this.#socket.writableNeedDrain) break
    }
    this.#socket.uncork()
    return { sentBytes, canSendMore: !this.#socket.writableNeedDrain }
  }

  async sendClose(options?: AbortOptions): Promise<void> {
    if (this.#webSocket.readyState === this.#webSocket.CLOSED) return
    const closed = pEvent(this.#webSocket, 'close', { ...options, rejectionEvents: [] })
    this.#webSocket.close()
    await closed
  }

  sendReset(): void {
    this.#webSocket.terminate()
  }

  sendPause(): void {
    this.#webSocket.pause()
  }

  sendResume(): void {
    this.#webSocket.resume()
  }
}
