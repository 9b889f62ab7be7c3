import * as z from 'zod'
import type { ModelConfig } from '../../compute/models/registry.ts'
import { LONGEST_CONTEXT } from '../../compute/models/transformer-settings.ts'
import { readFields } from '../read-fields.ts'
import type { StoredValues } from './header-bytes.ts'
import type { RowOrder } from './row-order.ts'
import { type ReadStoredModel, translated } from './stored-model.ts'

const sizesSchema = z.object({
  block_count: z.int(),
  embedding_length: z.int(),
  feed_forward_length: z.int(),
  context_length: z.int(),
  'attention.head_count': z.int(),
  'attention.head_count_kv': z.int().optional(),
  'attention.layer_norm_rms_epsilon': z.number(),
  'rope.freq_base': z.number().default(10_000),
  // What this project's model does not compute.
  'rope.scaling.type': z.literal('none').optional(),
  expert_count: z.literal(0).optional(),
})

const HEAD = 'output.weight'

const blockNames = {
  input_layernorm: 'attn_norm',
  'self_attn.q_proj': 'attn_q',
  'self_attn.k_proj': 'attn_k',
  'self_attn.v_proj': 'attn_v',
  'self_attn.o_proj': 'attn_output',
  post_attention_layernorm: 'ffn_norm',
  'mlp.gate_proj': 'ffn_gate',
  'mlp.up_proj': 'ffn_up',
  'mlp.down_proj': 'ffn_down',
}

const nameOf = translated({
  'model.embed_tokens.weight': 'token_embd.weight',
  'model.norm.weight': 'output_norm.weight',
  'lm_head.weight': HEAD,
  ...Object.fromEntries(
    Object.entries(blockNames).map(([own, stored]) => [`model.layers.#.${own}.weight`, `blk.#.${stored}.weight`]),
  ),
})

/** What a file says of a model's sizes. */
export const llamaSizes = (settings: Extract<ModelConfig, { kind: 'llama' }>): StoredValues => ({
  block_count: { type: 'uint32', value: settings.layers },
  embedding_length: { type: 'uint32', value: settings.width },
  feed_forward_length: { type: 'uint32', value: settings.inner },
  context_length: { type: 'uint32', value: settings.context },
  'attention.head_count': { type: 'uint32', value: settings.heads },
  'attention.head_count_kv': { type: 'uint32', value: settings.keyValueHeads },
  'attention.layer_norm_rms_epsilon': { type: 'float32', value: Math.fround(settings.epsilon) },
  'rope.dimension_count': { type: 'uint32', value: settings.width / settings.heads },
  'rope.freq_base': { type: 'float32', value: Math.fround(settings.rotaryBase) },
})

export const storedLlama: ReadStoredModel = (sizes, has) => {
  const read = readFields(sizesSchema, sizes)
  const heads = read['attention.head_count']
  const keyValueHeads = read['attention.head_count_kv'] ?? heads
  const pairs: RowOrder = { kind: 'pairs', size: read.embedding_length / heads }
  return {
    settings: {
      kind: 'llama',
      layers: read.block_count,
      width: read.embedding_length,
      heads,
      keyValueHeads,
      inner: read.feed_forward_length,
      context: Math.min(read.context_length, LONGEST_CONTEXT),
      rotaryBase: read['rope.freq_base'],
      // It is a float32, which 7 digits name.
      epsilon: Number(read['attention.layer_norm_rms_epsilon'].toPrecision(7)),
      tied: !has(HEAD),
    },
    nameOf,
    orderOf: name => (/\.[qk]_proj\.weight$/.test(name) ? pairs : { kind: 'same' }),
  }
}
