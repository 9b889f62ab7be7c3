import type { TransformersModel } from '../compute/models/frozen-model.ts'
import { type ModelOutline, needsPytorch, outlinedModel } from '../compute/models/outline.ts'
import { createModel } from '../compute/models/registry.ts'
import { isSequenceModel } from '../compute/models/sequence-model.ts'
import type { GgufWeightFormat } from '../compute/weights/tensor-format.ts'
import { requireFreeMemory } from '../core/machine/require-free-memory.ts'
import { layoutParameters, type ParameterLayout, type TensorSpec } from '../core/model/layout.ts'
import { sharedFloats } from '../core/vectors/parameters.ts'
import { invalidModel } from './invalid-model.ts'
import type { LanguageModel } from './language-model.ts'
import { readFields } from './read-fields.ts'

/** A model as its files describe it. */
export interface DescribedModel extends Omit<LanguageModel, 'settings' | 'model' | 'memory'> {
  path: string
  /** The settings of one of murmur's kinds of model, not validated yet. */
  settings: Readonly<Record<string, unknown>>
  /** The number of tokens with an embedding, which is often more than the tokenizer has. */
  vocabulary: number
  /**
   * What transformers says of an architecture that the built-in engine lacks; absent otherwise. `settings` then has
   * only the context, and `read` refuses.
   */
  outlined?: { outline: ModelOutline; model: TransformersModel } | undefined
  /** The format nearest to that of most of the stored weights. */
  precision: GgufWeightFormat
  /**
   * Fills `into` with the layout's tensors.
   * @param whole the layout of all tensors that the files must hold
   * @param skip the number of values to pass over, where the layout is some rows of a token table. @default 0
   * @throws MurmurError if the files' tensors do not fit
   */
  read(layout: ParameterLayout, into: Float32Array, whole: ParameterLayout, skip?: number): Promise<void>
}

/** The advice that ends the message about a model that does not fit into memory. */
export const REMEDY = ': `murmur lend` lets another machine compute some of its layers'

/**
 * Builds a described model, and reads its parameters as float32.
 * @param isNeeded selects the tensors to read. The memory holds no others. @default all
 * @param spare memory to reuse for them, if it is large enough. @default new memory
 * @throws MurmurError `CHECKPOINT_INVALID` if its sizes are impossible or its tensors do not fit; `USAGE` if it needs
 * more memory than is free
 */
export async function loadModel(
  described: DescribedModel,
  isNeeded: (tensor: TensorSpec) => boolean = () => true,
  spare?: SharedArrayBuffer,
): Promise<LanguageModel & { path: string }> {
  if (described.outlined) throw needsPytorch()
  const { vocabulary, precision, read, ...rest } = described
  const { settings, model } = await createDescribed(described)
  const layout = layoutParameters(model.parameters.filter(isNeeded))
  const bytes = layout.length * Float32Array.BYTES_PER_ELEMENT
  const fits = spare !== undefined && spare.byteLength >= bytes
  if (!fits) requireFreeMemory(described.path, bytes, REMEDY)
  const parameters = fits ? new Float32Array(spare, 0, layout.length) : sharedFloats(layout.length)
  await read(layout, parameters, layoutParameters(model.parameters))
  return { ...rest, settings, model, memory: { layout, parameters } }
}

/**
 * Builds a described model without reading its parameters.
 * @throws MurmurError `CHECKPOINT_INVALID` if its sizes are impossible
 */
export async function createDescribed({ path, settings: values, vocabulary, tokenizer, outlined }: DescribedModel) {
  if (tokenizer.vocabulary > vocabulary) {
    throw invalidModel(path, `expected embeddings of all ${tokenizer.vocabulary} tokens, found ${vocabulary}`)
  }
  if (outlined)
    return {
      settings: createModel.settings.parse({ kind: 'external' }),
      model: outlinedModel(outlined.outline, outlined.model),
    }
  const settings = readFields(createModel.settings, { path, values })
  const model = await createModel(settings)({ data: { kind: 'text', vocabulary }, seed: 0, file: '' })
  if (isSequenceModel(model)) return { settings, model }
  throw invalidModel(path, `expected a language model, found one of kind ${settings.kind}`)
}
