import type { MultiaddrConnection } from '@libp2p/interface'
import type { AbstractMultiaddrConnectionInit } from '@libp2p/utils'
import type { Endpoint } from '../addresses.ts'

/** How long a description waits for the STUN server. Where UDP is blocked, ICE itself would wait for half a minute. */
export const GATHERING_MS = 2_000

export interface SessionInit {
  connection: AbstractMultiaddrConnectionInit
  /** Without one, only hosts that reach each other's own addresses connect. */
  stun: Endpoint | undefined
  /** The only local IP address to use. Browsers ignore it. @default all */
  bindAddress?: string
}

/** One WebRTC connection with one data channel. Descriptions are SDP, and include the ICE candidates. */
export interface IceSession {
  /** Fires when the connection cannot be made or is lost, and after `close`. */
  readonly ended: AbortSignal
  /** @returns this side's offer, or its answer to the given one */
  describe(offer?: string): Promise<string>
  accept(answer: string): void
  /** Resolves when bytes can be sent. The session and the connection end together. */
  opened(signal: AbortSignal): Promise<MultiaddrConnection>
  close(): void
}
