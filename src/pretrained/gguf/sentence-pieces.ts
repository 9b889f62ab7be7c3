import * as z from 'zod'
import type { TokenizerJson } from '../../compute/data/tokenizers/tokenizer-json.ts'
import { type Fields, readFields } from '../read-fields.ts'
import type { Encoding } from './encoding.ts'
import type { StoredValues } from './header-bytes.ts'

/** The character that stands for a space in SentencePiece's tokens. */
const SPACE = '▁'

const schema = z.object({
  'ggml.tokens': z.array(z.string()),
  /** Each token's score. Among the pairs that could be merged, the one whose result scores highest comes first. */
  'ggml.scores': z.array(z.number()),
  'ggml.unknown_token_id': z.int().default(0),
  'ggml.add_space_prefix': z.boolean().default(true),
})

/**
 * Reads a SentencePiece BPE tokenizer, as Llama 2 and its relatives have, from GGUF metadata.
 * @throws MurmurError `CHECKPOINT_INVALID`
 */
export function sentencePieces(fields: Fields): Encoding {
  const read = readFields(schema, fields)
  const { 'ggml.tokens': tokens, 'ggml.add_space_prefix': hasPrefix } = read
  const spaces = { type: 'Replace', pattern: { String: ' ' }, content: SPACE }
  const plainSpaces = { type: 'Replace', pattern: { String: SPACE }, content: ' ' }
  const decoders = [plainSpaces, { type: 'ByteFallback' }, { type: 'Fuse' }]
  return {
    begins: true,
    json: {
      pre_tokenizer: null,
      normalizer: {
        type: 'Sequence',
        normalizers: hasPrefix ? [{ type: 'Prepend', prepend: SPACE }, spaces] : [spaces],
      },
      decoder: {
        type: 'Sequence',
        decoders: hasPrefix ? [...decoders, { type: 'Strip', content: ' ', start: 1, stop: 0 }] : decoders,
      },
    },
    model: {
      unk_token: tokens[read['ggml.unknown_token_id']],
      fuse_unk: true,
      byte_fallback: true,
      merges: mergesOf(tokens, read['ggml.scores']),
    },
  }
}

/** Derives BPE merges from scores: all pairs of tokens that form another token, those of the highest scores first. */
function mergesOf(tokens: readonly string[], scores: readonly number[]): [string, string][] {
  const known = new Set(tokens)
  const merges = tokens.flatMap((token, id) =>
    Array.from({ length: token.length - 1 }, (_, i) => [token.slice(0, i + 1), token.slice(i + 1)] as const)
      .filter(parts => parts.every(part => known.has(part)))
      .map(parts => ({ parts, score: scores[id] ?? 0 })),
  )
  return merges.sort((a, b) => b.score - a.score).map(({ parts: [left, right] }) => [left, right])
}

/**
 * Returns the candidates for such a tokenizer's GGUF metadata: with and without a space in front of each text. The
 * first merges get the highest scores.
 */
export function storedSentencePieces(
  { merges = [], unk_token }: NonNullable<TokenizerJson['model']>,
  tokens: readonly string[],
): StoredValues[] {
  const wholes = merges.map(pair => (typeof pair === 'string' ? pair.replace(' ', '') : pair.join('')))
  const ranks = new Map(wholes.map((whole, rank) => [whole, rank] as const).toReversed())
  const unknown = tokens.indexOf(unk_token ?? '')
  return [true, false].map(hasPrefix => ({
    'ggml.model': { type: 'string', value: 'llama' },
    'ggml.scores': { type: 'float32', value: tokens.map(token => -(ranks.get(token) ?? 0)) },
    'ggml.add_space_prefix': { type: 'boolean', value: hasPrefix },
    ...(unknown >= 0 && { 'ggml.unknown_token_id': { type: 'uint32', value: unknown } }),
  }))
}
