import * as z from 'zod'
import { headSizeOf, MOST_LAYERS } from '../../../compute/models/transformer-settings.ts'
import type { StoredValues } from '../../gguf/header-bytes.ts'
import { type StoredModel, type StoredSettings, translated, type Vectors } from '../../gguf/stored-model.ts'
import { type Fields, readFields, refuseUnknown } from '../../read-fields.ts'
import type { Family } from './family.ts'
import { readScaling, scalingSchema, writeScaling } from './gguf-rope.ts'
import { type LlamaConfig, simplified } from './settings.ts'

const HEAD = 'output.weight'

const schema = z.object({
  block_count: z.int().max(MOST_LAYERS),
  embedding_length: z.int(),
  feed_forward_length: z.int(),
  context_length: z.int(),
  'attention.head_count': z.int(),
  'attention.head_count_kv': z.int().optional(),
  'attention.key_length': z.int().optional(),
  'attention.layer_norm_rms_epsilon': z.number(),
  'rope.freq_base': z.number().default(10_000),
  // Some converters copy it from config.json, but no LayerNorm reads it.
  'attention.layer_norm_epsilon': z.number().optional(),
  'attention.causal': z.literal(true).optional(),
  expert_count: z.literal(0).optional(),
})

/** Keys that change the computation, unless they are 0. Others, such as `vocab_size`, only inform. */
const COMPUTING = /^(attention|rope)\.|_softcapping$|_scale$|^hidden_activation$/

export function readMetadata(
  family: Family,
  fields: Fields,
  has: (tensor: string) => boolean,
  vectors: Vectors,
): StoredModel {
  const { gguf, traits, hasPartialRotary } = family
  const read = readFields(schema, fields)
  const { embedding_length: width, 'attention.head_count': heads, 'attention.key_length': size = width / heads } = read
  const ofHead = z.object({
    'attention.value_length': z.literal(size).optional(),
    'rope.dimension_count': (hasPartialRotary ? z.int() : z.literal(size)).optional(),
  })
  const known = [
    ...[schema, ofHead, scalingSchema].flatMap(({ shape }) => Object.keys(shape)),
    ...(gguf.read?.keys ?? []),
  ]
  refuseUnknown(fields, key => known.includes(key) || !COMPUTING.test(key) || fields.values[key] === 0)
  const common: LlamaConfig = {
    kind: 'llama',
    layers: read.block_count,
    width,
    heads,
    keyValueHeads: read['attention.head_count_kv'] ?? heads,
    inner: read.feed_forward_length,
    context: read.context_length,
    rotaryBase: read['rope.freq_base'],
    // It is a float32, which 7 digits name.
    epsilon: Number(read['attention.layer_norm_rms_epsilon'].toPrecision(7)),
    tied: !has(HEAD),
    headSize: size,
    rotarySize: readFields(ofHead, fields)['rope.dimension_count'],
    ...traits,
  }
  const rotaryScaling = readScaling(fields, vectors, common)
  return {
    settings: simplified({ ...common, rotaryScaling, ...gguf.read?.settings(fields, common) }),
    nameOf: tensorNames(common),
    orderOf: name =>
      gguf.interleaved && /\.[qk]_proj\.weight$/.test(name) ? { kind: 'pairs', size } : { kind: 'same' },
  }
}

function tensorNames({ norms }: LlamaConfig): StoredModel['nameOf'] {
  const names = { 'model.embed_tokens': 'token_embd', 'model.norm': 'output_norm', lm_head: 'output' }
  return translated(names, 'model.layers', {
    input_layernorm: 'attn_norm',
    'self_attn.q_proj': 'attn_q',
    'self_attn.k_proj': 'attn_k',
    'self_attn.v_proj': 'attn_v',
    'self_attn.qkv_proj': 'attn_qkv',
    'self_attn.q_norm': 'attn_q_norm',
    'self_attn.k_norm': 'attn_k_norm',
    'self_attn.o_proj': 'attn_output',
    post_attention_layernorm: norms ? 'post_attention_norm' : 'ffn_norm',
    pre_feedforward_layernorm: 'ffn_norm',
    'mlp.gate_proj': 'ffn_gate',
    'mlp.up_proj': 'ffn_up',
    'mlp.gate_up_proj': 'ffn_up',
    'mlp.down_proj': 'ffn_down',
    post_feedforward_layernorm: 'post_ffw_norm',
  })
}

export function writeMetadata(family: Family, settings: LlamaConfig): StoredSettings {
  const { headSize, rotarySize = headSizeOf(settings) } = settings
  const scaling = writeScaling(family, settings, rotarySize / 2)
  const values: StoredValues = {
    block_count: { type: 'uint32', value: settings.layers },
    embedding_length: { type: 'uint32', value: settings.width },
    feed_forward_length: { type: 'uint32', value: settings.inner },
    context_length: { type: 'uint32', value: settings.declaredContext ?? settings.context },
    'attention.head_count': { type: 'uint32', value: settings.heads },
    'attention.head_count_kv': { type: 'uint32', value: settings.keyValueHeads },
    'attention.layer_norm_rms_epsilon': { type: 'float32', value: Math.fround(settings.epsilon) },
    'rope.dimension_count': { type: 'uint32', value: rotarySize },
    'rope.freq_base': { type: 'float32', value: Math.fround(settings.rotaryBase) },
    ...(headSize && {
      'attention.key_length': { type: 'uint32', value: headSize },
      'attention.value_length': { type: 'uint32', value: headSize },
    }),
    ...scaling.values,
    ...family.gguf.write?.(settings),
  }
  return { ...scaling, values }
}
