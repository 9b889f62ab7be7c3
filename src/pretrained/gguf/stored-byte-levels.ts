import { isDeepStrictEqual } from 'node:util'
import type { TokenizerJson } from '../../compute/data/tokenizer-json.ts'
import type { StoredValues } from './header-bytes.ts'
import { wordSplits } from './word-splits.ts'

/**
 * Returns the candidates for a byte-level BPE tokenizer's GGUF metadata, one for each way to split words that GGUF can
 * name. Those that match the tokenizer's own come first.
 */
export function storedByteLevels({ model = {}, pre_tokenizer: own }: TokenizerJson): StoredValues[] {
  const { merges = [], ignore_merges = false } = model
  const pairs = merges.map(pair => (typeof pair === 'string' ? pair : pair.join(' ')))
  const splits = Object.entries(wordSplits).filter(([, { ignoreMerges }]) => ignoreMerges === ignore_merges)
  const [same = [], others = []] = [true, false].map(isSame =>
    splits.filter(([, { preTokenizer }]) => isSameSplit(preTokenizer, own) === isSame),
  )
  return [...same, ...others].map(([name]) => ({
    'ggml.model': { type: 'string', value: 'gpt2' },
    'ggml.pre': { type: 'string', value: name },
    'ggml.merges': { type: 'string', value: pairs },
  }))
}

/** Whether two pre-tokenizers split alike. Files differ in flags such as `invert`, so equal patterns count too. */
function isSameSplit(known: object, own: TokenizerJson['pre_tokenizer']): boolean {
  const patternsOf = (split: unknown) => JSON.stringify(split ?? null).match(/"Regex":"(\\.|[^"\\])*"/g) ?? split
  return isDeepStrictEqual(patternsOf(known), patternsOf(own))
}
