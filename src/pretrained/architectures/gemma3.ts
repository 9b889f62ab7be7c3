import * as z from 'zod'
import { headSizeOf } from '../../compute/models/transformer-settings.ts'
import { type Config, valueIn } from './architecture.ts'
import { reader } from './llama-family/family.ts'
import { llamaFamily } from './llama-family/llama-family.ts'
import { everyNth, type LlamaConfig, layersWhere } from './llama-family/settings.ts'
import { readWindow, windowKeys, writeWindow } from './llama-family/windows.ts'

/** Every sixth block attends to all tokens. */
const PERIOD = 6
const WINDOW_BASE = 10_000
/** GGUF has no key for the scale of the scores: llama.cpp recognises the one model with another scale by its depth. */
const LAYERS_OF_27B = 62

const configKeys = {
  ...windowKeys,
  sliding_window_pattern: z.int().positive().default(PERIOD),
  rope_local_base_freq: z.number().default(WINDOW_BASE),
  'rope_parameters.sliding_attention.rope_type': z.literal('default').optional(),
  query_pre_attn_scalar: z.number().default(256),
}

const ggufKeys = {
  'attention.sliding_window': z.int().optional(),
  'attention.sliding_window_pattern': z
    .union([z.int(), z.array(z.boolean())], 'expected a period or a list')
    .default(PERIOD),
  'rope.freq_base_swa': z.number().default(WINDOW_BASE),
}

/** The text model of Gemma 3. */
export const gemma3 = llamaFamily({
  modelType: 'gemma3_text',
  className: 'Gemma3ForCausalLM',
  traits: { qkNorm: 'head', norms: 'both', geglu: true, scaledEmbedding: true },
  gainOffset: 1,
  config: {
    defaults: {
      hidden_size: 2304,
      intermediate_size: 9216,
      num_hidden_layers: 26,
      num_attention_heads: 8,
      num_key_value_heads: 4,
      head_dim: 256,
      max_position_embeddings: 131_072,
      rope_theta: 1_000_000,
      sliding_window: 4096,
    },
    fixed: {
      hidden_act: undefined,
      hidden_activation: 'gelu_pytorch_tanh',
      attn_logit_softcapping: null,
      final_logit_softcapping: null,
      use_bidirectional_attention: false,
    },
    prepare: withOneRope,
    read: reader(configKeys, (config, model) => ({
      ...readWindow(config, model, everyNth(model, config.sliding_window_pattern)),
      windowRotaryBase: config.rope_local_base_freq,
      queryScalar: config.query_pre_attn_scalar,
    })),
    write: model => ({
      ...writeWindow(model),
      // transformers builds the window's mask even if no block has it.
      sliding_window: model.window ?? model.context,
      sliding_window_pattern: periodOf(model),
      rope_local_base_freq: model.windowRotaryBase,
      query_pre_attn_scalar: model.queryScalar ?? headSizeOf(model),
    }),
  },
  gguf: {
    name: 'gemma3',
    read: reader(ggufKeys, ({ 'attention.sliding_window_pattern': pattern, ...read }, model) => ({
      window: read['attention.sliding_window'],
      globalLayers: Array.isArray(pattern) ? layersWhere(model, layer => !pattern[layer]) : everyNth(model, pattern),
      windowRotaryBase: read['rope.freq_base_swa'],
      queryScalar: model.layers === LAYERS_OF_27B ? model.width / model.heads : undefined,
    })),
    write: model => ({
      'attention.sliding_window': { type: 'uint32', value: model.window ?? 0 },
      'rope.freq_base_swa': { type: 'float32', value: model.windowRotaryBase ?? WINDOW_BASE },
      ...(periodOf(model) !== PERIOD && {
        'attention.sliding_window_pattern': { type: 'uint32', value: periodOf(model) },
      }),
    }),
  },
})

const periodOf = ({ layers, globalLayers = [] }: LlamaConfig): number => Math.min(layers, ...globalLayers) + 1

/** Flattens the RoPE settings, which transformers 5 nests by the type of block. */
function withOneRope(config: Config): Config {
  const local = 'rope_parameters.sliding_attention'
  return {
    ...config,
    rope_parameters: valueIn(config, 'rope_parameters.full_attention'),
    rope_theta: valueIn(config, 'rope_parameters.full_attention.rope_theta') ?? config.rope_theta,
    rope_local_base_freq: valueIn(config, `${local}.rope_theta`) ?? config.rope_local_base_freq,
    [`${local}.rope_type`]: valueIn(config, `${local}.rope_type`),
  }
}
