import { llamaFamily } from './llama-family/llama-family.ts'
import { uniformWindow } from './llama-family/windows.ts'

/** Llama with a sliding window. GGUF does not tell the two apart. */
export const mistral = llamaFamily({
  modelType: 'mistral',
  className: 'MistralForCausalLM',
  config: {
    defaults: {
      intermediate_size: 14_336,
      num_key_value_heads: 8,
      max_position_embeddings: 131_072,
      sliding_window: 4096,
    },
    // With them, transformers loads it as a Ministral.
    fixed: { layer_types: null },
    ...uniformWindow,
  },
  gguf: { name: 'llama', interleaved: true },
})
