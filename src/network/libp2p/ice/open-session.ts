import { isIP } from 'node:net'
import { multiaddr } from '@multiformats/multiaddr'
import type { PeerConnection } from 'node-datachannel'
import { unmapped } from '../../host.ts'
import { ChannelConnection, type DataChannel } from './channel-connection.ts'
import { GATHERING_MS, type IceSession, type SessionInit } from './session.ts'

/** The largest number of ICE sessions. Each has a UDP socket and up to 2 MiB of SCTP buffers. */
export const MAX_SESSIONS: number = 128

/** Opens a session on libdatachannel, which is loaded on first use. Rejects on platforms for which it has no binary. */
export async function openSession({ connection, stun, bindAddress }: SessionInit): Promise<IceSession> {
  const { PeerConnection } = await import('node-datachannel')
  const { RTCDataChannel } = await import('node-datachannel/polyfill')
  const iceServers = stun ? [{ hostname: stun.host, port: stun.port }] : []
  const peer = new PeerConnection('', { iceServers, bindAddress, disableAutoNegotiation: true })
  const channel: DataChannel = new RTCDataChannel(peer.createDataChannel('', { negotiated: true, id: 0 }))
  return new NativeSession(peer, new ChannelConnection(channel, connection))
}

class NativeSession implements IceSession {
  readonly #peer: PeerConnection
  readonly #connection: ChannelConnection
  readonly #ended = new AbortController()

  constructor(peer: PeerConnection, connection: ChannelConnection) {
    this.#peer = peer
    this.#connection = connection
    connection.addEventListener('close', () => this.close())
    peer.onStateChange(state => {
      if (state === 'failed' || state === 'closed') this.close()
    })
    // Nobody would read a second channel. Without a listener for its end, it would prevent the process from exiting.
    peer.onDataChannel(extra => {
      extra.onClosed(() => extra.close())
      this.close()
    })
  }

  get ended(): AbortSignal {
    return this.#ended.signal
  }

  async describe(offer?: string): Promise<string> {
    if (offer !== undefined) this.#peer.setRemoteDescription(withoutHostNames(offer), 'offer')
    await new Promise<void>(resolve => {
      setTimeout(resolve, GATHERING_MS).unref()
      this.#peer.onGatheringStateChange(state => state === 'complete' && resolve())
      this.#peer.setLocalDescription(offer === undefined ? 'offer' : 'answer')
    })
    this.ended.throwIfAborted()
    return this.#peer.localDescription()!.sdp
  }

  accept(answer: string): void {
    this.#peer.setRemoteDescription(withoutHostNames(answer), 'answer')
  }

  async opened(signal: AbortSignal): Promise<ChannelConnection> {
    const connection = this.#connection
    await connection.opened(signal)
    const remote = this.#peer.getSelectedCandidatePair()?.remote
    if (!remote) throw new Error('ICE has selected no address')
    // Admission rules and limits per host must see where the packets really come from.
    const peer = connection.remoteAddr.getComponents().at(-1)?.value
    const host = unmapped(remote.address)
    connection.remoteAddr = multiaddr(`/ip${isIP(host)}/${host}/udp/${remote.port}/webrtc/p2p/${peer}`)
    return connection
  }

  close(): void {
    if (this.ended.aborted) return
    this.#ended.abort(new Error('The connection was closed'))
    this.#connection.abort(this.ended.reason)
    // Closing frees the native callbacks, and one of them may be running.
    setImmediate(() => this.#peer.close())
  }
}

/** Drops candidates that would make this host look up names. Browsers send such, and their own checks reveal their addresses anyway. */
function withoutHostNames(sdp: string): string {
  const isNamed = (line: string): boolean => line.startsWith('a=candidate:') && !isIP(line.split(/\s+/)[4] ?? '')
  return sdp
    .split('\n')
    .filter(line => !isNamed(line) && !line.startsWith('a=end-of-candidates'))
    .join('\n')
}
