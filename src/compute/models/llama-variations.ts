import * as z from 'zod'
import { count, type KeyDocumentation, keyDocumentation } from '../../core/settings/setting.ts'
import { rotaryScalingSetting } from './rotary-scaling.ts'
import { MOST_LAYERS } from './transformer-settings.ts'

function optional<Schema extends z.ZodType>(schema: Schema, documentation: KeyDocumentation): z.ZodOptional<Schema> {
  const setting = schema.optional()
  keyDocumentation.add<z.ZodType>(setting, documentation)
  return setting
}

const blocks = () => z.array(z.int().min(0).lt(MOST_LAYERS)).max(MOST_LAYERS)

/**
 * The settings in which Llama's descendants depart from it. All are absent by default, so that they do not change the
 * ids of a plain Llama's runs.
 */
export const llamaVariations = {
  headSize: optional(count(4096), {
    description: 'Size of an attention head, if not `width` / `heads`.',
    unit: 'units',
  }),
  qkvBias: optional(z.boolean(), { description: 'Queries, keys and values have biases, as in Qwen2.' }),
  qkNorm: optional(z.enum(['head', 'all']), {
    description: 'Normalises queries and keys by head (Qwen3) or over all heads (OLMo 2).',
  }),
  norms: optional(z.enum(['after', 'both']), {
    description: 'Norms stand after each layer (OLMo 2) or on both sides (Gemma), not just before.',
  }),
  fused: optional(z.boolean(), { description: 'Has the tensors `qkv_proj` and `gate_up_proj`, as in Phi-3.' }),
  geglu: optional(z.boolean(), { description: 'Uses GELU instead of SiLU in the gates, as in Gemma.' }),
  scaledEmbedding: optional(z.boolean(), { description: 'Multiplies embeddings by the root of `width`, as in Gemma.' }),
  queryScalar: optional(z.number().gt(0).max(1e6), {
    description: 'Attention scores are divided by its root, instead of that of the head size.',
  }),
  window: optional(count(2 ** 24), {
    description: 'Size of the sliding attention window, including the current token.',
    unit: 'tokens',
  }),
  globalLayers: optional(blocks(), { description: 'Blocks without the `window`, counted from 0.' }),
  windowRotaryBase: optional(z.number().min(1).max(1e12), {
    description: 'Replaces `rotaryBase` and `rotaryScaling` in blocks with the `window`, as in Gemma 3.',
  }),
  rotarySize: optional(count(4096), {
    description: 'Partial RoPE: the dimensions of each head that are rotated.',
    unit: 'units',
  }),
  rotaryScaling: optional(rotaryScalingSetting, { description: 'RoPE scaling for a longer context.' }),
  nopeLayers: optional(blocks(), { description: 'Blocks without RoPE, counted from 0, as in SmolLM3.' }),
  declaredContext: optional(count(2 ** 30), {
    description: 'The context that exports declare, if longer than murmur computes.',
    unit: 'tokens',
  }),
}

type Variation = keyof typeof llamaVariations

/** Returns the variations that are set in the settings of a model of any kind. */
export function variationsOf(settings: object): Variation[] {
  return Object.entries(settings).flatMap(([key, value]) => (value && key in llamaVariations ? (key as Variation) : []))
}

/**
 * Returns a setting that rules out tensor parallelism, if any. These norms need all heads or their sum, and fused
 * tensors have uneven groups.
 */
export function obstacleToSlices(settings: object): Variation | undefined {
  return variationsOf(settings).find(key => key === 'qkNorm' || key === 'norms' || key === 'fused')
}

/**
 * Returns a setting that rules out pruning, if any. GGUF has an architecture with uneven blocks only for plain Llama.
 */
export function obstacleToPruning(settings: object): Variation | undefined {
  return variationsOf(settings).find(key => key !== 'rotaryScaling' && key !== 'declaredContext')
}
