import * as z from 'zod'
import { type Fields, readFields } from '../read-fields.ts'
import type { Encoding } from './encoding.ts'
import { wordSplits } from './word-splits.ts'

const schema = z.object({
  'ggml.pre': z.enum(Object.keys(wordSplits) as (keyof typeof wordSplits)[]),
  'ggml.merges': z.array(z.string()),
})

/**
 * Reads a byte-level BPE tokenizer, as GPT-2 and Llama 3 have, from GGUF metadata.
 * @throws MurmurError `CHECKPOINT_INVALID`
 */
export function byteLevel(fields: Fields): Encoding {
  const { 'ggml.pre': pre, 'ggml.merges': merges } = readFields(schema, fields)
  const { preTokenizer, ignoreMerges, begins } = wordSplits[pre]
  return {
    begins,
    json: { normalizer: null, pre_tokenizer: preTokenizer, decoder: { type: 'ByteLevel' } },
    model: { merges, ignore_merges: ignoreMerges },
  }
}
