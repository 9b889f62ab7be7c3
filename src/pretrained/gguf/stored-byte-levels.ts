import { isDeepStrictEqual } from 'node:util'
import type { TokenizerJson } from '../../compute/data/tokenizer-json.ts'
import type { StoredValues } from './header-bytes.ts'
import { wordSplits } from './word-splits.ts'

/** What a file may say of a byte-pair encoding of bytes: once for each way to split words, the tokenizer's own first if it has a name. */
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

/** Files spell the same split with different flags, such as `invert`, so equal patterns count too. */
function isSameSplit(known: object, own: TokenizerJson['pre_tokenizer']): boolean {
  const patternsOf = (split: unknown) => JSON.stringify(split ?? null).match(/"Regex":"(\\.|[^"\\])*"/g) ?? split
  return isDeepStrictEqual(patternsOf(known), patternsOf(own))
}
