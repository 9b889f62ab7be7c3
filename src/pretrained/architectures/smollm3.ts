import * as z from 'zod'
import { reader } from './llama-family/family.ts'
import { llamaFamily } from './llama-family/llama-family.ts'
import { everyNth, type LlamaConfig, layersWhere } from './llama-family/settings.ts'

/** Llama without RoPE in some blocks. */
export const smollm3 = llamaFamily({
  modelType: 'smollm3',
  className: 'SmolLM3ForCausalLM',
  config: {
    defaults: {
      hidden_size: 2048,
      num_hidden_layers: 36,
      num_attention_heads: 16,
      num_key_value_heads: 4,
      max_position_embeddings: 32_768,
      rope_theta: 2_000_000,
    },
    fixed: { use_sliding_window: false },
    read: reader(
      {
        // Despite its name, it has 1 for a block with RoPE.
        no_rope_layers: z.array(z.int()).nullish(),
        no_rope_layer_interval: z.int().positive().optional(),
        layer_types: z.array(z.literal('full_attention')).nullish(),
      },
      (config, model) => withoutRope(model, config.no_rope_layers, config.no_rope_layer_interval),
    ),
    write: ({ layers, nopeLayers = [] }) => ({
      no_rope_layers: Array.from({ length: layers }, (_, layer) => (nopeLayers.includes(layer) ? 0 : 1)),
    }),
  },
  gguf: {
    name: 'smollm3',
    interleaved: true,
    read: reader({ 'attention.rope_pattern': z.array(z.boolean()).optional() }, (read, model) =>
      withoutRope(model, read['attention.rope_pattern']),
    ),
  },
})

function withoutRope(model: LlamaConfig, hasRope?: readonly unknown[] | null, period = 4): Partial<LlamaConfig> {
  return { nopeLayers: hasRope ? layersWhere(model, layer => !hasRope[layer]) : everyNth(model, period) }
}
