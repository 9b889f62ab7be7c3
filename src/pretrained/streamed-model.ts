import { type AdapterChanges, addChange } from '../compute/models/adapter-changes.ts'
import { tensorOf } from '../compute/models/model-memory.ts'
import { Scratch } from '../compute/weights/scratch.ts'
import { layoutParameters, type ParameterLayout } from '../core/model/layout.ts'
import type { LanguageModel } from './language-model.ts'
import { createDescribed, type DescribedModel, loadModel } from './load-model.ts'

/** A pretrained or fine-tuned model whose weights are still in their files. */
export interface StreamedModel extends Omit<LanguageModel, 'memory'> {
  /** The model's file or folder, or the adapter's checkpoint. */
  path: string
  memory: { layout: ParameterLayout }
  base: DescribedModel
  lora?: AdapterChanges | undefined
}

export type AnyModel = LanguageModel | StreamedModel

export const isStreamed = (model: AnyModel): model is StreamedModel => 'base' in model

/** Turns a described model into a streamed one, without reading weights. @throws MurmurError see `createDescribed` */
export async function streamModel(base: DescribedModel): Promise<StreamedModel> {
  const { vocabulary, precision, read, ...rest } = base
  const { settings, model } = await createDescribed(base)
  // An outline has only the linear layers, which would understate the model's size.
  const stored = base.outlined && Object.entries(base.outlined.model.tensors)
  const tensors = stored?.map(([name, { shape }]) => ({ name, shape, part: 'model' })) ?? model.parameters
  return { ...rest, base, settings, model, memory: { layout: layoutParameters(tensors) } }
}

/** Returns the base, with LoRA merged into each tensor as it is read. */
export function merged({ base, lora }: Pick<StreamedModel, 'base' | 'lora'>): DescribedModel {
  return {
    ...base,
    async read(layout, into, ...rest) {
      await base.read(layout, into, ...rest)
      for (const { name, offset, length } of layout.tensors) {
        const change = lora?.get(name)
        if (change) addChange(into.subarray(offset, offset + length), change)
      }
    },
  }
}

/** Reads all weights as float32. @throws MurmurError see `loadModel` */
export async function loadWhole({ base, lora, ...rest }: StreamedModel): Promise<LanguageModel> {
  return { ...rest, memory: (await loadModel(merged({ base, lora }))).memory }
}

/** The number of values of a token table that are read at a time. Llama 3 8B's whole table takes 2 GB as float32. */
const PIECE = 1 << 22

/** Yields a tensor in pieces of whole rows, each valid until the next. Only token tables have several. */
export type TensorReader = (name: string) => AsyncIterable<Float32Array>

export function tensorReader(source: AnyModel, scratch = new Scratch()): TensorReader {
  return async function* (name) {
    if (!isStreamed(source)) return yield tensorOf(source.memory, name)
    const tensor = source.model.parameters.find(parameter => parameter.name === name)!
    const [rows, ...others] = tensor.shape as [number, ...number[]]
    const [columns = 1] = others
    const step = tensor.part.startsWith('blocks-') ? rows : Math.ceil(PIECE / columns)
    for (let row = 0; row < rows; row += step) {
      const layout = layoutParameters([{ ...tensor, shape: [Math.min(step, rows - row), ...others] }])
      const [values] = scratch.floats([layout.length])
      await merged(source).read(layout, values!, source.memory.layout, row * columns)
      yield values!
    }
  }
}
