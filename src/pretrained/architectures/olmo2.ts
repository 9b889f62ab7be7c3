import { llamaFamily } from './llama-family/llama-family.ts'

export const olmo2 = llamaFamily({
  modelType: 'olmo2',
  className: 'Olmo2ForCausalLM',
  traits: { qkNorm: 'all', norms: 'after' },
  config: { defaults: { rms_norm_eps: 1e-5 } },
  gguf: { name: 'olmo2' },
})
