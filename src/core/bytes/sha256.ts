import { createHash } from 'node:crypto'

/** SHA-256 of data that comes in pieces. */
export interface Sha256 {
  update(data: string | Uint8Array): Sha256
  /** Returns the hash in hexadecimal. `update` must not be called afterwards. */
  hex(): string
}

/** The most bytes hashed in one call, because Node refuses 2 GiB. */
const LARGEST_UPDATE = 2 ** 30

export function startSha256(): Sha256 {
  const hash = createHash('sha256')
  const started: Sha256 = {
    update(data) {
      if (typeof data === 'string') hash.update(data)
      else for (let at = 0; at < data.length; at += LARGEST_UPDATE) hash.update(data.subarray(at, at + LARGEST_UPDATE))
      return started
    },
    hex: () => hash.digest('hex'),
  }
  return started
}

/** The SHA-256 of the concatenated arguments, in hexadecimal. */
export function sha256Of(...pieces: readonly (string | Uint8Array)[]): string {
  const hash = startSha256()
  for (const piece of pieces) hash.update(piece)
  return hash.hex()
}
