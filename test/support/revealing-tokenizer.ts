import { byteAlphabet, type TokenizerJson } from '../../src/compute/data/tokenizers/tokenizer-json.ts'

interface Steps {
  normalizer?: object
  pre?: object
  added?: readonly Omit<NonNullable<TokenizerJson['added_tokens']>[number], 'id'>[]
}

/** A tokenizer.json whose tokens reveal every word: they are its bytes, the last one plus 256. Added tokens count from 512. */
export function revealingTokenizer({ normalizer, pre, added = [] }: Steps): object {
  const bytes = { type: 'ByteLevel', add_prefix_space: false, trim_offsets: false, use_regex: false }
  const flags = { single_word: false, lstrip: false, rstrip: false, normalized: false, special: false }
  const tokens = [...byteAlphabet(), ...byteAlphabet().map(byte => `${byte}</w>`)]
  const vocab = Object.fromEntries(tokens.map((token, id) => [token, id]))
  const hasBytes = JSON.stringify(pre ?? {}).includes('ByteLevel')
  return {
    added_tokens: added.map((token, i) => ({ id: tokens.length + i, ...flags, ...token })),
    normalizer: normalizer ?? null,
    pre_tokenizer: hasBytes ? pre : { type: 'Sequence', pretokenizers: pre ? [pre, bytes] : [bytes] },
    post_processor: null,
    decoder: null,
    model: { type: 'BPE', vocab, merges: [], end_of_word_suffix: '</w>' },
  }
}
