import { startSha256 } from '../../core/sha256.ts'
import type { Tokenizer } from './tokenizer.ts'

/**
 * What each token stands for. Models with the same tokens can continue each other's sequences, whatever files their tokenizers come from and
 * however these cut a text.
 */
export interface TokenSet {
  /** Number of tokens. */
  size: number
  /** The hash of all tokens' bytes, with each token's length in front of it. */
  sha256: string
}

export function tokenSet({ vocabulary, bytesOf }: Pick<Tokenizer, 'vocabulary' | 'bytesOf'>): TokenSet {
  const hash = startSha256()
  const length = new Uint32Array(1)
  const lengthBytes = new Uint8Array(length.buffer)
  for (let token = 0; token < vocabulary; token++) {
    const bytes = bytesOf(token)
    length[0] = bytes.length
    hash.update(lengthBytes).update(bytes)
  }
  return { size: vocabulary, sha256: hash.hex() }
}
