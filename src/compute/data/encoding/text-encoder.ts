import type { TokenizerJson } from '../tokenizers/tokenizer-json.ts'
import { cachingWords } from '../tokenizers/word-cache.ts'
import { type EncodePiece, withAddedTokens } from './added-tokens.ts'
import { type NormalizerJson, normalizer } from './normalizers.ts'
import { type PreTokenizerJson, preTokenizer } from './pre-tokenizers.ts'

/** BPE, WordPiece or Unigram of @huggingface/tokenizers. */
interface Model {
  (words: string[]): string[]
  tokens_to_ids: ReadonlyMap<string, number>
  unk_token_id?: number | null
}

/**
 * Encodes text as Python's tokenizers does. @huggingface/tokenizers only turns words into tokens here: its steps before that use JavaScript's
 * `\s`, `\d` and `\w`, and ignore several settings of a tokenizer.json.
 * @param unknown the error for a word that has no tokens
 */
export function textEncoder(json: TokenizerJson, model: Model, unknown: (word: string) => Error): EncodePiece {
  const normalize = normalizer(json.normalizer as NormalizerJson | null)
  const { words, spell } = preTokenizer(json.pre_tokenizer as PreTokenizerJson | null)
  const encodeWord = wordEncoder(json, model, unknown)
  const encodeWords = cachingWords(words, word => encodeWord(spell(word)))
  const { normalized = [], raw = [] } = Object.groupBy(json.added_tokens ?? [], token =>
    (token.normalized ?? !token.special) ? 'normalized' : 'raw',
  )
  const encodeNormalized = withAddedTokens(
    normalized.map(token => ({ ...token, content: normalize(token.content) })),
    encodeWords,
  )
  return withAddedTokens(raw, (part, tokens, isFirst) => encodeNormalized(normalize(part), tokens, isFirst))
}

const utf8 = new TextEncoder()
const byteName = (byte: number): string => `<0x${byte.toString(16).toUpperCase().padStart(2, '0')}>`

function wordEncoder(json: TokenizerJson, model: Model, unknown: (word: string) => Error): (word: string) => number[] {
  const { merges, unk_token, byte_fallback } = json.model ?? {}
  const ids = model.tokens_to_ids
  // SmolLM2 lacks some bytes. They go before merging, so that their neighbours can merge.
  const dropsUnknown = merges && !unk_token && !byte_fallback
  const known = (word: string): string => [...word].filter(character => ids.has(character)).join('')
  // The package falls back to bytes for BPE, but not for Unigram.
  const spelled = (piece: string): string[] =>
    byte_fallback && !ids.has(piece) ? Array.from(utf8.encode(piece), byteName) : [piece]
  return word =>
    model([dropsUnknown && !ids.has(word) ? known(word) : word])
      .flatMap(spelled)
      .map(piece => {
        const id = ids.get(piece) ?? model.unk_token_id
        if (typeof id !== 'number') throw unknown(word)
        return id
      })
}
