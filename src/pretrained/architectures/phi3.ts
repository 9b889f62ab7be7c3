import { type Config, valueIn } from './architecture.ts'
import { llamaFamily } from './llama-family/llama-family.ts'
import { storedUniformWindow, uniformWindow } from './llama-family/windows.ts'

/** Phi-3, Phi-3.5 and Phi-4. */
export const phi3 = llamaFamily({
  modelType: 'phi3',
  className: 'Phi3ForCausalLM',
  traits: { fused: true },
  hasPartialRotary: true,
  config: {
    defaults: {
      hidden_size: 3072,
      intermediate_size: 8192,
      max_position_embeddings: 4096,
      original_max_position_embeddings: 4096,
      rms_norm_eps: 1e-5,
    },
    prepare: withLongrope,
    read: uniformWindow.read,
    write: model => ({
      ...uniformWindow.write(model),
      original_max_position_embeddings:
        model.rotaryScaling?.type === 'longrope' ? model.rotaryScaling.originalContext : model.context,
    }),
  },
  gguf: { name: 'phi3', ropeTensors: ['longrope'], read: storedUniformWindow },
})

/** Respells the type of LongRoPE, which the first Phi-3 models name otherwise. */
function withLongrope(config: Config): Config {
  const type = valueIn(config, 'rope_scaling.rope_type') ?? valueIn(config, 'rope_scaling.type')
  if (type !== 'su' && type !== 'yarn') return config
  return { ...config, rope_scaling: { ...(config.rope_scaling as Config), rope_type: 'longrope' } }
}
