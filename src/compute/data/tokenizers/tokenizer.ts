import { startSha256 } from '../../../core/bytes/sha256.ts'
import type { TokenizerJson } from './tokenizer-json.ts'

/** Converts text to tokens, integers in [0, vocabulary), and back. */
export interface Tokenizer {
  /** Tokenizers with the same id give the same tokens for the same text. */
  readonly id: string
  readonly vocabulary: number
  encode(text: string): Int32Array
  /** The bytes that a token stands for, often a part of a character; none for an unknown token. */
  bytesOf(token: number): Uint8Array
  /**
   * The byte of a token for a part of a character, such as SentencePiece's `<0xF0>`, where `bytesOf` gives U+FFFD. Peers recognise the same tokens by
   * `bytesOf`, so that has to stay as it is.
   */
  rawByteOf?(token: number): number | undefined
  /** The text of all tokens; invalid UTF-8 becomes U+FFFD. */
  decode(tokens: Iterable<number>): string
  /**
   * Decodes tokens one at a time. Returns a character after the last of its tokens.
   * @param after the token in front of them: some tokenizers leave out a space at the beginning of a text. @default none
   */
  decoder(after?: number): TokenDecoder
  /** Length of the tokens' text in bytes of UTF-8. A loss per byte is comparable between tokenizers. */
  byteLength(tokens: Iterable<number>): number
  /** A Hugging Face tokenizer.json for the same tokens. */
  json(): TokenizerJson
}

export interface TokenDecoder {
  /** The characters that this token completes. */
  push(token: number): string
  /** The rest of the text. */
  end(): string
}

/** The text, where each token begins in it, and its end. A character of several tokens begins with the first of them. */
export function tokenOffsets(tokenizer: Tokenizer, tokens: readonly number[]): { text: string; starts: number[] } {
  const decoder = tokenizer.decoder()
  let text = ''
  const starts = tokens.map(token => {
    const start = text.length
    text += decoder.push(token)
    return start
  })
  text += decoder.end()
  return { text, starts: [...starts, text.length] }
}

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

/**
 * Decodes tokens that represent byte sequences. A character whose bytes are spread over several tokens is complete
 * after the last of them.
 * @param bytesOf the bytes of a token; empty for an unknown token
 */
export function bytePieces(
  bytesOf: (token: number) => Uint8Array,
): Pick<Tokenizer, 'bytesOf' | 'decode' | 'decoder' | 'byteLength'> {
  const decoder = () => {
    const text = new TextDecoder('utf-8', { ignoreBOM: true })
    return {
      push: (token: number) => text.decode(bytesOf(token), { stream: true }),
      end: () => text.decode(),
    }
  }
  return {
    bytesOf,
    decoder,
    decode: tokens => {
      const { push, end } = decoder()
      return Array.from(tokens, push).join('') + end()
    },
    byteLength: tokens => {
      let length = 0
      for (const token of tokens) length += bytesOf(token).length
      return length
    },
  }
}
