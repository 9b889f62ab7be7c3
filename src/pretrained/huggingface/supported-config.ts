import * as z from 'zod'
import { type Config, valueIn } from '../architectures/architecture.ts'
import { architectureNamed, architectures } from '../architectures/architectures.ts'
import { invalidModel } from '../invalid-model.ts'
import { readFields } from '../read-fields.ts'
import { unsupportedSetting } from './described-model.ts'

const classes = architectures.map(({ className }) => className)
const configSchema = z.object({ architectures: z.tuple([z.enum(classes)], z.unknown()) })

/**
 * Refuses what config.json alone shows to be unsupported, so that no weights are downloaded in vain.
 * @param path the model's path, for messages
 * @throws MurmurError `CHECKPOINT_INVALID`
 */
export function requireSupportedConfig(path: string, config: Config): void {
  if (architectureNamed({ model_type: valueIn(config, 'text_config.model_type') })) {
    throw invalidModel(
      path,
      'it is multimodal (config.json has text_config): use the PyTorch backend, or a GGUF file of its text model',
    )
  }
  if (typeof config.model_type === 'string' && !architectureNamed(config))
    throw invalidModel(
      path,
      `the built-in engine lacks the architecture ${JSON.stringify(config.model_type.slice(0, 60))}`,
    )
  const fields = { path, prefix: 'config.json: ', values: config }
  readFields(configSchema, fields)
  const { fixed, read } = architectureNamed(config)!
  const problem = unsupportedSetting(fixed, config)
  if (problem) throw invalidModel(path, problem)
  requireUnquantized(path, config)
  read(fields)
}

/** Refuses a model whose weights another library has quantized. @throws MurmurError `CHECKPOINT_INVALID` */
export function requireUnquantized(path: string, config: Config): void {
  if (config.quantization_config || config.quantization) {
    throw invalidModel(
      path,
      'its weights are quantized for another library: use the original model or a GGUF file of it',
    )
  }
}
