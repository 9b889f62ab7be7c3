import { isErrorCode, MurmurError } from '../core/errors.ts'
import type { PeerId } from './transport.ts'

const MOST_NAMED = 4

/**
 * The version in a protocol's id, which is not always the last segment. The pattern is strict, because the other peer's
 * text reaches the terminal.
 */
const VERSION = /\/\d{1,9}(\.\d{1,9}){0,2}(?=\/|$)/

/**
 * Builds the error for a peer that does not answer a protocol such as `/murmuration/average/1.0.0`.
 * @param spoken the protocols that it does answer. Another version of the same protocol is named in the message.
 */
export function protocolMismatch(peer: PeerId, protocol: string, spoken: readonly string[]): MurmurError {
  const family = (name: string): string => name.replace(VERSION, '/*')
  const others = spoken.filter(each => family(each) === family(protocol) && each !== protocol).slice(0, MOST_NAMED)
  return new MurmurError({
    code: 'PROTOCOL_MISMATCH',
    message:
      others.length > 0
        ? `Peer ${peer} supports ${others.join(', ')}, this peer ${protocol}: update the older one`
        : `Peer ${peer} does not support ${protocol}`,
    details: { peer, protocol, spoken: others },
  })
}

/** Whether the other side has another version of the protocol. With none at all, it may be starting, or be a bootstrap node. */
export function isVersionConflict(error: unknown): boolean {
  const spoken = isErrorCode(error, 'PROTOCOL_MISMATCH') && error.details.spoken
  return Array.isArray(spoken) && spoken.length > 0
}
