import { Tokenizer as Native } from '@huggingface/tokenizers'
import { MurmurError } from '../../../core/errors.ts'
import { type EncodePiece, encodeText } from '../encoding/added-tokens.ts'
import { textEncoder } from '../encoding/text-encoder.ts'
import { bytePieces, type TokenDecoder, type Tokenizer } from './tokenizer.ts'
import { byteAlphabet, type TokenizerJson } from './tokenizer-json.ts'

const utf8 = new TextEncoder()

/** Most tokens to buffer for an incomplete character. More tokens cannot belong to a single character. */
const MOST_HELD = 16
/**
 * Larger vocabularies are rejected as invalid or malicious: the largest known ones have a quarter of a million tokens.
 */
const LARGEST_VOCABULARY = 1 << 24
/** The most unused ids for each token. A file of a few kilobytes must not take the memory of millions of tokens. */
const MOST_GAPS = 4

/**
 * Creates a tokenizer from a Hugging Face `tokenizer.json` with the package @huggingface/tokenizers. Special tokens in
 * a text are recognised, but none are added at its start or end.
 * @param json parsed content of the file
 * @throws Error when the package does not support it
 */
export async function huggingFaceTokenizer(json: TokenizerJson, id: string): Promise<Tokenizer> {
  requireDense(json)
  const native = new Native({ added_tokens: [], ...json }, { clean_up_tokenization_spaces: false })
  const vocabulary = native.model?.vocab.length ?? 0
  if (vocabulary < 1 || vocabulary > LARGEST_VOCABULARY) {
    throw new Error(`expected a vocabulary of 1 to ${LARGEST_VOCABULARY} tokens, found ${vocabulary}`)
  }
  preserveByteOrderMarks(native.decoder as NativeDecoder | null)
  const encoder = textEncoder(json, native.model!, word => unknownPiece(id, word))
  const encode = (text: string) => encodedBy(encoder, text, id)
  const common = { id, vocabulary, encode, json: () => json }
  const decode = (tokens: Iterable<number>) => {
    const list = Array.from(tokens)
    return list.length > 0 ? native.decode(list) : ''
  }
  if (json.decoder?.type === 'ByteLevel') {
    return { ...common, ...bytePieces(byteLevelPieces(vocabulary, token => native.id_to_token(token), json)) }
  }
  return {
    ...common,
    // Behind another token, as at the beginning of a text it may lack its space.
    bytesOf: token => utf8.encode(decode([token, token]).slice(decode([token]).length)),
    rawByteOf: token => (decode([token]) === '\ufffd' ? byteNamed(native.id_to_token(token)) : undefined),
    decode,
    decoder: after => textDecoder(decode, after),
    byteLength: tokens => utf8.encode(decode(tokens)).length,
  }
}

interface NativeDecoder {
  decoders?: NativeDecoder[]
  text_decoder?: unknown
}

/** Patches the package's decoder, which drops a U+FEFF at the start of each row of byte tokens. */
function preserveByteOrderMarks(decoder: NativeDecoder | null): void {
  decoder?.decoders?.forEach(preserveByteOrderMarks)
  if (decoder?.text_decoder) decoder.text_decoder = new TextDecoder('utf-8', { ignoreBOM: true })
}

/** Returns the byte that a token's name such as `<0xF0>` stands for, if any. */
function byteNamed(name = ''): number | undefined {
  const hex = /^<0x([\dA-F]{2})>$/.exec(name)?.[1]
  return hex === undefined ? undefined : Number.parseInt(hex, 16)
}

/**
 * Refuses a vocabulary with too many unused ids, because the package takes memory for every id up to the largest one.
 */
function requireDense({ model, added_tokens: added = [] }: TokenizerJson): void {
  const ids = [...Object.values(model?.vocab ?? {}), ...added.map(({ id }) => id)]
  const largest = ids.reduce<number>((most, id) => (typeof id === 'number' ? Math.max(most, id) : most), 0)
  if (largest <= (1 + MOST_GAPS) * ids.length) return
  throw new Error(`expected ids without large gaps, found ${ids.length} tokens with ids up to ${largest}`)
}

/** Encodes a text and explains failures: the package finds some faults of a file only in a text that they concern. */
function encodedBy(encoder: EncodePiece, text: string, id: string): Int32Array {
  try {
    return encodeText(encoder, text)
  } catch (cause) {
    if (cause instanceof MurmurError) throw cause
    const message = `The tokenizer ${id} cannot read ${JSON.stringify(text.slice(0, 40))}: ${(cause as Error).message}`
    throw new MurmurError({ code: 'TOKENIZER_INVALID', message, details: { tokenizer: id }, cause })
  }
}

/**
 * Decodes a stream where the output depends on neighbouring tokens, by comparing the text with and without new tokens.
 */
function textDecoder(decode: (tokens: number[]) => string, after?: number): TokenDecoder {
  let shown = after === undefined ? [] : [after]
  let held: number[] = []
  const flush = () => {
    const text = decode([...shown, ...held]).slice(decode(shown).length)
    shown = held
    held = []
    return text
  }
  return {
    push(token) {
      held.push(token)
      const half = decode([...shown, ...held]).endsWith('\ufffd')
      return half && held.length < MOST_HELD ? '' : flush()
    },
    end: () => (held.length > 0 ? flush() : ''),
  }
}

function byteLevelPieces(
  vocabulary: number,
  nameOf: (token: number) => string | undefined,
  json: TokenizerJson,
): (token: number) => Uint8Array {
  const added = new Map(json.added_tokens?.map(({ id, content }) => [id, content]))
  const byteOf = new Map(byteAlphabet().map((character, byte) => [character, byte]))
  const pieceOf = (token: number): Uint8Array => {
    const content = added.get(token)
    if (content !== undefined) return utf8.encode(content)
    const characters = [...(nameOf(token) ?? '')]
    return Uint8Array.from(characters.flatMap(character => byteOf.get(character) ?? [...utf8.encode(character)]))
  }
  // Pieces are made at their first use, because most commands decode few of the tokens.
  const pieces = new Array<Uint8Array | undefined>(vocabulary)
  const nothing = new Uint8Array(0)
  return token => {
    if (token >= 0 && token < vocabulary) pieces[token] ??= pieceOf(token)
    return pieces[token] ?? nothing
  }
}

function unknownPiece(id: string, text: string): MurmurError {
  return new MurmurError({
    code: 'TOKENIZER_INVALID',
    message: `The tokenizer ${id} has no token for a piece of the text ${JSON.stringify(text.slice(0, 40))}: expected an unknown token (unk_token) or a vocabulary of all bytes`,
    details: { tokenizer: id },
  })
}
