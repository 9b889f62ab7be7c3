import { ChannelConnection } from '../../network/libp2p/ice/channel-connection.ts'
import { GATHERING_MS, type IceSession, type SessionInit } from '../../network/libp2p/ice/session.ts'
import type { DirectMessage, DirectReply, DirectRequest } from '../api/direct-protocol.ts'
import { countTraffic } from '../network/traffic.ts'

/** The most WebRTC connections of a page. A browser has room for some hundred, in all its pages. */
export const MAX_SESSIONS: number = 32

/** Opens a WebRTC connection through this worker's page, since browsers have WebRTC in pages only. */
export async function openSession(init: SessionInit): Promise<IceSession> {
  return new PageSession(init)
}

/** One WebRTC connection, which this worker's page holds. */
class PageSession implements IceSession {
  readonly #port: MessagePort
  readonly #init: SessionInit['connection']
  readonly #channel = Promise.withResolvers<ChannelConnection>()
  readonly #description = Promise.withResolvers<string>()
  readonly #ended = new AbortController()

  constructor({ connection, stun }: SessionInit) {
    const { port1, port2 } = new MessageChannel()
    this.#init = connection
    this.#port = port1
    port1.addEventListener('message', ({ data }: MessageEvent<DirectReply>) => this.#receive(data))
    port1.start()
    const iceServers = stun
      ? [{ urls: `stun:${stun.host.includes(':') ? `[${stun.host}]` : stun.host}:${stun.port}` }]
      : []
    postMessage({ type: 'connect', port: port2, iceServers } satisfies DirectMessage, { transfer: [port2] })
  }

  get ended(): AbortSignal {
    return this.#ended.signal
  }

  describe(offer?: string): Promise<string> {
    this.#tell({ type: 'describe', offer, gatheringMs: GATHERING_MS })
    return this.#description.promise
  }

  accept(answer: string): void {
    this.#tell({ type: 'accept', answer })
  }

  async opened(signal: AbortSignal): Promise<ChannelConnection> {
    const connection = await this.#channel.promise
    await connection.opened(signal)
    return connection
  }

  close(): void {
    this.#tell({ type: 'close' })
    this.#port.close()
    this.#ended.abort(new Error('The connection was closed'))
  }

  #receive(reply: DirectReply): void {
    if (reply.type === 'description') this.#description.resolve(reply.description)
    else if (reply.type === 'channel') this.#channel.resolve(this.#wrap(reply.channel))
    else this.close()
  }

  /** Wraps a data channel. Call it in the turn in which the channel arrives: a channel drops what nobody listens to. */
  #wrap(channel: RTCDataChannel): ChannelConnection {
    countTraffic(channel)
    const connection = new ChannelConnection(channel, this.#init)
    connection.addEventListener('close', () => this.close())
    this.ended.addEventListener('abort', () => connection.abort(this.ended.reason))
    return connection
  }

  #tell(request: DirectRequest): void {
    this.#port.postMessage(request)
  }
}
