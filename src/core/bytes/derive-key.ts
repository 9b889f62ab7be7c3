import { hkdf } from '@noble/hashes/hkdf.js'
import { sha256 } from '@noble/hashes/sha2.js'
import { utf8ToBytes } from '@noble/hashes/utils.js'

/** Derives `length` secret bytes for one purpose. They reveal nothing about the secret (HKDF, RFC 5869). */
export function deriveKey(secret: Uint8Array, purpose: string, length: number, salt = ''): Uint8Array {
  return hkdf(sha256, secret, utf8ToBytes(salt), utf8ToBytes(purpose), length)
}
