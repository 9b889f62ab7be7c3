// In browsers, this file replaces core/bytes/sha256.ts: see `browser` in package.json.

import { sha256 as noble } from '@noble/hashes/sha2.js'
import { bytesToHex, utf8ToBytes } from '@noble/hashes/utils.js'
import type { Sha256 } from '../../core/bytes/sha256.ts'

export function startSha256(): Sha256 {
  const hash = noble.create()
  const started: Sha256 = {
    update(data) {
      hash.update(typeof data === 'string' ? utf8ToBytes(data) : data)
      return started
    },
    hex: () => bytesToHex(hash.digest()),
  }
  return started
}

export function sha256Of(...parts: readonly (string | Uint8Array)[]): string {
  const hash = startSha256()
  for (const part of parts) hash.update(part)
  return hash.hex()
}
