import * as z from 'zod'
import type { ModelConfig } from '../../compute/models/registry.ts'
import { readFields } from '../read-fields.ts'
import type { StoredValues } from './header-bytes.ts'
import { type ReadStoredModel, translated } from './stored-model.ts'

/** Of the norms, in every GPT-2; the file has it as a float32. */
const EPSILON = Math.fround(1e-5)

const sizesSchema = z.object({
  block_count: z.int(),
  embedding_length: z.int(),
  context_length: z.int(),
  'attention.head_count': z.int(),
  'attention.layer_norm_epsilon': z.literal(EPSILON),
})

const blockNames = {
  ln_1: 'attn_norm',
  'attn.c_attn': 'attn_qkv',
  'attn.c_proj': 'attn_output',
  ln_2: 'ffn_norm',
  'mlp.c_fc': 'ffn_up',
  'mlp.c_proj': 'ffn_down',
}

const nameOf = translated({
  'wte.weight': 'token_embd.weight',
  'wpe.weight': 'position_embd.weight',
  'ln_f.weight': 'output_norm.weight',
  'ln_f.bias': 'output_norm.bias',
  ...Object.fromEntries(
    Object.entries(blockNames).flatMap(([own, stored]) =>
      ['weight', 'bias'].map(kind => [`h.#.${own}.${kind}`, `blk.#.${stored}.${kind}`]),
    ),
  ),
})

/** What a file says of a model's sizes. */
export const gpt2Sizes = ({ layers, width, heads, context }: Extract<ModelConfig, { kind: 'gpt' }>): StoredValues => ({
  block_count: { type: 'uint32', value: layers },
  embedding_length: { type: 'uint32', value: width },
  feed_forward_length: { type: 'uint32', value: 4 * width },
  context_length: { type: 'uint32', value: context },
  'attention.head_count': { type: 'uint32', value: heads },
  'attention.layer_norm_epsilon': { type: 'float32', value: EPSILON },
})

/** GPT-2, whose head has the weights of its embedding; some files repeat them. */
export const storedGpt2: ReadStoredModel = sizes => {
  const read = readFields(sizesSchema, sizes)
  return {
    settings: {
      kind: 'gpt',
      layers: read.block_count,
      width: read.embedding_length,
      heads: read['attention.head_count'],
      context: read.context_length,
    },
    nameOf,
    orderOf: name => ({ kind: /\.c_\w+\.weight$/.test(name) ? 'transposed' : 'same' }),
    repeated: 'output.weight',
  }
}
