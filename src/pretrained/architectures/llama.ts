import { llamaFamily } from './llama-family/llama-family.ts'
import { storedUniformWindow } from './llama-family/windows.ts'

/** Llama 1 to 3.3, and models such as SmolLM2. */
export const llama = llamaFamily({
  modelType: 'llama',
  className: 'LlamaForCausalLM',
  gguf: { name: 'llama', interleaved: true, ropeTensors: ['llama3', 'longrope'], read: storedUniformWindow },
})
