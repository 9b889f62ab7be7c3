import { messageOf } from '../../../core/errors.ts'
import type { Endpoint } from '../addresses.ts'
import type { ChannelConnection, ChannelInit } from './channel-connection.ts'

/** How long a description waits for the STUN server. Where UDP is blocked, ICE itself would wait for half a minute. */
export const GATHERING_MS = 2_000

export interface SessionInit {
  connection: ChannelInit
  /** The STUN server. Without one, only hosts that reach each other's own addresses connect. */
  stun: Endpoint | undefined
  /** The only local IP address to use. Browsers ignore it. @default all */
  bindAddress?: string
}

/** One WebRTC connection with one data channel. Descriptions are SDP, and include the ICE candidates. */
export interface IceSession {
  /** Fires when the connection cannot be made or is lost, and after `close`. */
  readonly ended: AbortSignal
  /**
   * Gathers candidates and describes this side. Call it once, before `accept` and `opened`.
   * @returns this side's offer, or its answer to the given one
   */
  describe(offer?: string): Promise<string>
  accept(answer: string): void
  /** Resolves when bytes can be sent. The session and the connection end together. */
  opened(signal: AbortSignal): Promise<ChannelConnection>
  close(): void
}

export interface LoadFailure {
  found: string
  remedy: string
}

/** Why node-datachannel does not load. Its own message advises reinstalling, which does not help on RHEL 8. */
export function explainLoadFailure(error: unknown): LoadFailure {
  const text = messageOf(error)
  if (/GLIBC_[\d.]+' not found/.test(text)) {
    return {
      found: 'node-datachannel needs glibc 2.30, and this system has an older one',
      remedy: 'run murmur in a container, or forward a TCP port and --announce it',
    }
  }
  return {
    found: text.split('\n')[0]!,
    remedy: 'reinstall with optional dependencies, or traffic through NAT stays relayed',
  }
}
