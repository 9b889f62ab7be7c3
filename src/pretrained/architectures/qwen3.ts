import { llamaFamily } from './llama-family/llama-family.ts'
import { switchedWindow } from './llama-family/windows.ts'

/** The dense models of Qwen3. */
export const qwen3 = llamaFamily({
  modelType: 'qwen3',
  className: 'Qwen3ForCausalLM',
  traits: { qkNorm: 'head' },
  config: {
    defaults: {
      intermediate_size: 22_016,
      num_key_value_heads: 32,
      head_dim: 128,
      max_position_embeddings: 32_768,
      sliding_window: 4096,
    },
    ...switchedWindow,
  },
  gguf: { name: 'qwen3' },
})
