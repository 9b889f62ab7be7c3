import type { ServerResponse } from 'node:http'

/** Bytes of earlier messages that may wait for a client when the next one comes; a client further behind is disconnected. */
const MAX_WAITING = 4 << 20

/**
 * Sends server-sent events to one client. hono's `streamSSE` is not used, because it encodes each message anew for each
 * client, and buffers for a slow one.
 */
export class EventStream {
  readonly #response: ServerResponse
  readonly #closed = new AbortController()
  #allowed = MAX_WAITING

  constructor(response: ServerResponse) {
    this.#response = response
    response.on('close', () => this.#closed.abort())
    response.on('error', () => this.#closed.abort())
    response.writeHead(200, {
      'content-type': 'text/event-stream; charset=utf-8',
      'cache-control': 'no-store',
      'x-accel-buffering': 'no',
    })
    response.flushHeaders()
  }

  /** Fires when the client has disconnected, or was disconnected. */
  get closed(): AbortSignal {
    return this.#closed.signal
  }

  /** Bytes that wait for the client. */
  get waiting(): number {
    return this.#response.writableLength
  }

  /** Sends whole events, each with its empty line. The same text may go to many clients. */
  sendText(text: string): void {
    if (this.closed.aborted) return
    if (this.waiting <= this.#allowed) this.#response.write(text)
    else this.cut()
  }

  /** Sends a message of any size. Its length is added to what may wait, so the client can take its time with it. */
  sendLarge(text: string): void {
    this.#allowed = MAX_WAITING + text.length
    this.sendText(text)
  }

  /** Keeps proxies from closing an idle connection. */
  keepAlive(): void {
    this.sendText(': here\n\n')
  }

  end(): void {
    this.#response.end()
    this.#closed.abort()
  }

  /** Disconnects the client, and drops what is waiting. */
  cut(): void {
    this.#response.destroy()
    this.#closed.abort()
  }
}
