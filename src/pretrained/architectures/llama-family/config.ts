import * as z from 'zod'
import { headSizeOf, MOST_LAYERS } from '../../../compute/models/transformer-settings.ts'
import { type Fields, readFields } from '../../read-fields.ts'
import type { Config } from '../architecture.ts'
import { readRope, writeScaling } from './config-rope.ts'
import type { Family } from './family.ts'
import { type LlamaConfig, simplified } from './settings.ts'

/** The defaults of transformers' LlamaConfig. */
export const LLAMA_DEFAULTS = {
  num_hidden_layers: 32,
  hidden_size: 4096,
  intermediate_size: 11_008,
  num_attention_heads: 32,
  max_position_embeddings: 2048,
  rope_theta: 10_000,
  rms_norm_eps: 1e-6,
}

const size = z.int().positive()

const schema = z.object({
  num_hidden_layers: size.max(MOST_LAYERS),
  hidden_size: size,
  intermediate_size: size,
  num_attention_heads: size,
  num_key_value_heads: size.nullish(),
  head_dim: size.nullish(),
  max_position_embeddings: size,
  rms_norm_eps: z.number(),
  tie_word_embeddings: z.boolean().nullish(),
})

export function fixedKeys({ modelType, config }: Family): Config {
  return {
    model_type: modelType,
    hidden_act: 'silu',
    attention_bias: false,
    mlp_bias: false,
    is_causal: true,
    ...config?.fixed,
  }
}

/** Reads all settings from a config.json. `tied` is set only if the file says it. */
export function readConfig(
  { config = {}, traits, hasPartialRotary = false }: Family,
  given: Fields,
): Partial<LlamaConfig> {
  const values = { ...LLAMA_DEFAULTS, ...config.defaults, ...given.values }
  const fields = { ...given, values: config.prepare?.(values) ?? values }
  const read = readFields(schema, fields)
  const { hidden_size: width, num_attention_heads: heads } = read
  const headSize = read.head_dim ?? width / heads
  const common: LlamaConfig = {
    kind: 'llama',
    layers: read.num_hidden_layers,
    width,
    heads,
    context: read.max_position_embeddings,
    keyValueHeads: read.num_key_value_heads ?? heads,
    inner: read.intermediate_size,
    ...readRope(fields, headSize, hasPartialRotary),
    epsilon: read.rms_norm_eps,
    tied: false,
    headSize,
    ...traits,
  }
  return {
    ...simplified({ ...common, ...config.read?.settings(fields, common) }),
    tied: read.tie_word_embeddings ?? undefined,
  }
}

/** Writes a config.json in the spelling of transformers 4, which version 5 and other programs read too. */
export function writeConfig(family: Family, settings: LlamaConfig): Config {
  const { config, className } = family
  const { model_type, hidden_act, is_causal: _, ...fixed } = fixedKeys(family)
  const headSize = headSizeOf(settings)
  return {
    architectures: [className],
    model_type,
    hidden_act,
    rope_scaling: writeScaling(settings),
    ...Object.fromEntries(Object.entries(fixed).filter(([, value]) => value !== null)),
    max_position_embeddings: settings.declaredContext ?? settings.context,
    hidden_size: settings.width,
    intermediate_size: settings.inner,
    num_hidden_layers: settings.layers,
    num_attention_heads: settings.heads,
    num_key_value_heads: settings.keyValueHeads,
    rope_theta: settings.rotaryBase,
    rms_norm_eps: settings.epsilon,
    attention_dropout: 0,
    ...((settings.headSize ?? config?.defaults?.head_dim) !== undefined && { head_dim: headSize }),
    ...(settings.rotarySize && { partial_rotary_factor: settings.rotarySize / headSize }),
    ...config?.write?.(settings),
  }
}
