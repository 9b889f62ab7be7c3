import { llamaFamily } from './llama-family/llama-family.ts'
import { switchedWindow } from './llama-family/windows.ts'

/** Qwen2 and Qwen2.5. */
export const qwen2 = llamaFamily({
  modelType: 'qwen2',
  className: 'Qwen2ForCausalLM',
  traits: { qkvBias: true },
  config: {
    defaults: {
      intermediate_size: 22_016,
      num_key_value_heads: 32,
      max_position_embeddings: 32_768,
      sliding_window: 4096,
    },
    fixed: { attention_bias: undefined },
    ...switchedWindow,
  },
  gguf: { name: 'qwen2' },
})
