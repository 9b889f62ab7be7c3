import * as z from 'zod'
import { type Config, numberIn } from '../architectures/architecture.ts'
import { gpt2 } from '../architectures/gpt2.ts'
import { llama } from '../architectures/llama.ts'
import { invalidModel } from '../invalid-model.ts'
import { readFields } from '../read-fields.ts'
import { madeWith, unsupportedSetting } from './described-model.ts'

/** By their classes in transformers. */
const supported = { GPT2LMHeadModel: gpt2, LlamaForCausalLM: llama }

const classes = Object.keys(supported) as (keyof typeof supported)[]
const configSchema = z.object({ architectures: z.tuple([z.enum(classes)], z.unknown()) })

/**
 * Refuses what config.json alone shows to be unsupported, so that no weights are downloaded in vain.
 * @param path of the model, for messages
 * @throws MurmurError `CHECKPOINT_INVALID`
 */
export function requireSupportedConfig(path: string, config: Config): void {
  const [name] = readFields(configSchema, { path, prefix: 'config.json: ', values: config }).architectures
  const problem = unsupportedSetting(supported[name].fixed, config) ?? unsupportedTensors(config)
  if (problem) throw invalidModel(path, problem)
}

function unsupportedTensors(config: Config): string | undefined {
  if (config.quantization_config || config.quantization) {
    return 'its weights are quantized for another library: use the original model or a GGUF file of it'
  }
  const [size, width, heads] = ['head_dim', 'hidden_size', 'num_attention_heads'].map(key => numberIn(config, key))
  return size && width && heads && size * heads !== width ? madeWith('head_dim', size, width / heads) : undefined
}
