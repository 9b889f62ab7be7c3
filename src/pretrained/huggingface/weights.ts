import type { ModelConfig } from '../../compute/models/registry.ts'
import { type GgufWeightFormat, precisionOf } from '../../compute/weights/tensor-format.ts'
import { freeBytes } from '../../core/bytes/raw-bytes.ts'
import type { MurmurError } from '../../core/errors.ts'
import { storageError } from '../../core/files/storage.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import { allFinite } from '../../core/vectors/vector.ts'
import { isGain } from '../architectures/architecture.ts'
import { architectureOf } from '../architectures/architectures.ts'
import { differingSettings } from '../architectures/compare-settings.ts'
import { type DescribedModel, describeModel, fittingSettings, madeWith } from './described-model.ts'
import { notFinite } from './finite-values.ts'
import { elements, invalidCheckpoint, type TensorDtype } from './safetensors.ts'
import { readAll } from './safetensors-file.ts'
import { type FiledTensor, findTensors, withFile } from './weight-files.ts'

/** The number of values that are converted at a time. */
const CHUNK = 1 << 20

/** The conversion to float32 from each supported dtype. */
const converters: Partial<
  Record<TensorDtype, { bytes: number; convert(bytes: Uint8Array, into: Float32Array): void }>
> = {
  F32: { bytes: 4, convert: (bytes, into) => into.set(new Float32Array(bytes.buffer, 0, into.length)) },
  F16: { bytes: 2, convert: (bytes, into) => into.set(new Float16Array(bytes.buffer, 0, into.length)) },
  // A bfloat16 is the upper half of a float32.
  BF16: {
    bytes: 2,
    convert: (bytes, into) => {
      const halves = new Uint16Array(bytes.buffer, 0, into.length)
      const words = new Uint32Array(into.buffer, into.byteOffset, into.length)
      for (let i = 0; i < halves.length; i++) words[i] = halves[i]! << 16
    },
  },
}

/**
 * Opens a file of weights, `model.safetensors` in a folder, or the newest checkpoint of a run directory.
 * @throws MurmurError `CHECKPOINT_INVALID` when it is cut short, no safetensors file, or of a model that computes differently;
 *   `STORAGE_FAILED`
 */
export async function openWeights(path: string): Promise<Weights> {
  try {
    const { file, metadata, tensors } = await findTensors(path)
    const own = new Map(tensors.flatMap(tensor => ownNames(tensor.name).map(name => [name, tensor])))
    const shapes = new Map([...own].map(([name, { shape }]) => [name, shape]))
    return new Weights(file, own, await describeModel(file, metadata, shapes))
  } catch (error) {
    const { path: file = path } = error as NodeJS.ErrnoException // name the file that a folder lacks
    throw storageError('read the weights', file, error)
  }
}

/** The weights of a model in a safetensors file: of Hugging Face's transformers, or a checkpoint of another run. */
export class Weights {
  readonly path: string
  /** What is known of the model, if it is of an architecture of transformers. */
  readonly model: DescribedModel | undefined
  /** The tensors, by their names in a layout. */
  readonly #tensors: ReadonlyMap<string, FiledTensor>

  constructor(path: string, tensors: ReadonlyMap<string, FiledTensor>, model: DescribedModel | undefined) {
    this.path = path
    this.#tensors = tensors
    this.model = model
  }

  get precision(): GgufWeightFormat {
    return precisionOf(Array.from(this.#tensors.values(), ({ shape, dtype }) => ({ shape, format: dtype })))
  }

  /**
   * Fills `into` with the values of the layout's tensors, as float32.
   * @param whole the layout of all tensors that the model has. @default `layout`
   * @throws MurmurError `CHECKPOINT_INVALID` naming the first tensor that does not fit, `STORAGE_FAILED`
   */
  async read(layout: ParameterLayout, into: Float32Array, whole = layout, skip = 0): Promise<void> {
    this.#requireFitting(whole)
    const gainOffset = this.model?.gainOffset
    try {
      for (const { name, offset, length } of layout.tensors) {
        const values = into.subarray(offset, offset + length)
        await this.#readTensor(this.#tensors.get(name)!, values, skip)
        if (gainOffset && isGain(name)) values.set(values.map(value => value + gainOffset))
      }
      await this.#requireTied(layout, into, whole, skip)
    } catch (error) {
      throw storageError('read the weights', this.path, error)
    }
  }

  /**
   * Returns where the files hold a model's tensors, by name. It lacks those whose values `read` changes.
   * @throws MurmurError `CHECKPOINT_INVALID` naming the first tensor that does not fit
   */
  locate(whole: ParameterLayout): ReadonlyMap<string, FiledTensor> {
    this.#requireFitting(whole)
    return new Map([...this.#tensors].filter(([name]) => !(this.model?.gainOffset && isGain(name))))
  }

  /** Returns the name of the embedding, if the model ties its head to it and the files hold a head nonetheless. */
  repeatedEmbedding(whole: ParameterLayout): string | undefined {
    const isRepeated = this.#tensors.has(HEAD) && !whole.tensors.some(({ name }) => name === HEAD)
    return isRepeated ? this.model?.embedding : undefined
  }

  /**
   * Checks that the settings which no shape shows, such as the number of heads, match those of a model.
   * @throws MurmurError `CHECKPOINT_INVALID`
   */
  requireSameFunction(model: ModelConfig): void {
    if (this.model?.settings.kind !== model.kind) return // the check of the tensors reports it
    const { settings, hidden, gainOffset } = this.model
    if (gainOffset === undefined && model.kind === 'llama' && architectureOf(model)?.gainOffset) {
      throw invalidCheckpoint(this.path, 'expected a config.json beside it, which tells how its norms are stored')
    }
    const key = differingSettings(settings, model).find(key => key in hidden)
    if (key !== undefined) throw this.#misfit(madeWith(key, hidden[key], model[key as keyof ModelConfig]))
  }

  #misfit(problem: string): MurmurError {
    return invalidCheckpoint(this.path, problem + fittingSettings(this.model))
  }

  #requireFitting(layout: ParameterLayout): void {
    const wanted = new Set(layout.tensors.map(({ name }) => name))
    for (const { name, shape } of layout.tensors) {
      const found = this.#tensors.get(name)
      if (found?.shape.join() === shape.join()) continue
      throw this.#misfit(`expected tensor ${name} [${shape}], found ${found ? `[${found.shape}]` : 'none'}`)
    }
    const strange = [...this.#tensors.keys()].find(name => !wanted.has(name) && name !== HEAD)
    if (strange !== undefined) throw this.#misfit(`the model has no tensor ${strange}`)
  }

  async #readTensor(tensor: FiledTensor, into: Float32Array, skip: number) {
    const { file, name, dtype, begin } = tensor
    const converter = converters[dtype]
    if (!converter) {
      const known = Object.keys(converters).join(', ')
      throw invalidCheckpoint(this.path, `expected tensor ${name} to have one of the dtypes ${known}, found ${dtype}`)
    }
    const bytes = new Uint8Array(Math.min(CHUNK, into.length) * converter.bytes)
    await withFile(file, async handle => {
      for (let done = 0; done < into.length; done += CHUNK) {
        const values = into.subarray(done, done + CHUNK)
        const encoded = bytes.subarray(0, values.length * converter.bytes)
        await readAll(handle, encoded, begin + (skip + done) * converter.bytes, file)
        converter.convert(bytes, values)
        if (!allFinite(values)) throw notFinite(tensor)
      }
    })
    freeBytes(bytes)
  }

  /** Refuses a head that differs from the embedding, if the model ties the two. It would be lost silently. */
  async #requireTied(layout: ParameterLayout, parameters: Float32Array, whole: ParameterLayout, skip: number) {
    const head = this.#tensors.get(HEAD)
    const repeated = this.repeatedEmbedding(whole)
    const embedding = layout.tensors.find(({ name }) => name === repeated)
    if (!head || !embedding) return
    const values = new Float32Array(embedding.length)
    const isAsLarge = elements(head.shape) === elements(this.#tensors.get(embedding.name)!.shape)
    if (isAsLarge) await this.#readTensor(head, values, skip)
    const own = parameters.subarray(embedding.offset, embedding.offset + embedding.length)
    if (isAsLarge && values.every((value, i) => value === own[i])) return
    throw invalidCheckpoint(
      this.path,
      `expected ${HEAD} to equal ${embedding.name}, as the model has one tensor for both, found others`,
    )
  }
}

const HEAD = 'lm_head.weight'

/**
 * Returns the model's name for a tensor of the file, without the prefix `transformer.` of a GPT-2 with a head. The list
 * is empty for what is no parameter: GPT-2's causal masks, the wavelengths of a Llama, and an optimizer's state.
 */
function ownNames(name: string): string[] {
  const own = name.replace(/^transformer\./, '')
  return /^h\.\d+\.attn\.(masked_)?bias$|\.rotary_emb\.inv_freq$/.test(own) || own.startsWith('optimizer.') ? [] : [own]
}
