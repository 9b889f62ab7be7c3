import { MurmurError } from '../core/errors.ts'
import type { PeerId } from './transport.ts'

/** The last segment of a topic. If that is a peer's id, the topic is that peer's own: see `Transport.subscribe`. */
export const ownerOf = (topic: string): PeerId => topic.slice(topic.lastIndexOf('/') + 1)

/** @throws MurmurError `MESSAGE_INVALID` */
export function requireAtMost(most: number, topic: string, { byteLength: bytes }: Uint8Array): void {
  if (bytes <= most) return
  throw new MurmurError({
    code: 'MESSAGE_INVALID',
    message: `Expected at most ${most} bytes to publish on ${topic}, got ${bytes}`,
    details: { topic, bytes },
  })
}
