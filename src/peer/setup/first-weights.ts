import { createModel, type ModelConfig } from '../../compute/models/registry.ts'
import type { ParameterLayout } from '../../core/layout.ts'
import { differingSettings } from '../../pretrained/architectures/compare-settings.ts'
import { isGguf } from '../../pretrained/gguf/is-gguf.ts'
import { describeGguf } from '../../pretrained/gguf/open-gguf.ts'
import { madeWith } from '../../pretrained/huggingface/described-model.ts'
import { openWeights } from '../../pretrained/huggingface/weights.ts'
import { invalidModel } from '../../pretrained/invalid-model.ts'
import { readFields } from '../../pretrained/read-fields.ts'
import { requireBase } from '../adapters/open-adapter.ts'
import { openCheckpoint } from '../checkpoint/open-checkpoint.ts'
import type { RunSpecification } from '../specification/schema.ts'

/** Parameters to begin with, instead of random ones. */
export interface FirstWeights {
  /** Where they are from, for messages. */
  readonly path: string
  /** Fills `into` with the values of the layout's tensors. @throws MurmurError if they do not fit */
  read(layout: ParameterLayout, into: Float32Array): Promise<void>
}

/**
 * Opens the weights for a run's model: a GGUF file, or what `openWeights` opens.
 * @throws MurmurError `CHECKPOINT_INVALID` for a model that computes something else, `MODEL_MISMATCH` for an adapter of another base,
 *   `STORAGE_FAILED`
 */
export async function openFirstWeights(
  path: string,
  { model, base }: Pick<RunSpecification, 'model' | 'base'>,
): Promise<FirstWeights> {
  if (await isGguf(path)) return await ggufWeights(path, model)
  const weights = await openWeights(path)
  weights.requireSameFunction(model)
  if (base) requireBase(await openCheckpoint(path, () => {}), { path: base.file, sha256: base.sha256 })
  return weights
}

async function ggufWeights(path: string, model: ModelConfig): Promise<FirstWeights> {
  const { settings: values, read } = await describeGguf(path)
  const settings = readFields(createModel.settings, { path, values })
  // Tensors that depend on the context have other shapes, and each expert starts from the same weights.
  const matters = (key: string): boolean =>
    !['context', 'declaredContext'].includes(key) && (key in settings || model.kind === 'llama')
  const key = differingSettings(settings, model).find(matters)
  if (key !== undefined) {
    const [found, expected] = [settings, model].map(each => each[key as keyof ModelConfig])
    const { context: _, ...fitting } = settings as Extract<ModelConfig, { context: number }>
    throw invalidModel(path, `${madeWith(key, found, expected)}; it fits model: ${JSON.stringify(fitting)}`)
  }
  return { path, read: (layout, into) => read(layout, into, layout) }
}
