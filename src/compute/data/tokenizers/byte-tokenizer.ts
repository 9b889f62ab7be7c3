import { bytePieces, type Tokenizer } from './tokenizer.ts'
import { byteLevelJson } from './tokenizer-json.ts'

const bytes = Array.from({ length: 256 }, (_, token) => Uint8Array.of(token))

/** Uses the bytes of UTF-8 as tokens: needs no vocabulary file and can encode any text. */
export const byteTokenizer: Tokenizer = {
  id: 'bytes',
  vocabulary: 256,
  encode: text => Int32Array.from(new TextEncoder().encode(text)),
  ...bytePieces(token => bytes[token]!),
  json: () => byteLevelJson({ pieces: bytes, special: [], words: false }),
}
