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
    splits.filter(([, { preTokenizer }]) => isDeepStrictEqual(preTokenizer, own) === isSame),
  )
  return [...same, ...others].map(([name]) => ({
    'ggml.model': { type: 'string', value: 'gpt2' },
    'ggml.pre': { type: 'string', value: name },
    'ggml.merges': { type: 'string', value: pairs },
  }))
}
