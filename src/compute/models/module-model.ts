import { type Scalar, Tensor } from '@tensorflow/tfjs-core'
import type { LayersModel } from '@tensorflow/tfjs-layers'
import { random, withMathRandom } from '../../core/math/random.ts'
import { groupsAsParts } from '../../run/migrations/model-file.ts'
import { onBackend } from '../engine/active-backend.ts'
import { loadJavascript } from '../engine/eager/javascript.ts'
import { importTfjs } from '../engine/import-tfjs.ts'
import { importModule, type ModuleExports, type ModuleFile } from './load-module.ts'
import type { InputSpec, Measured, Model, ModelParameter, NamedTensors } from './model.ts'
import type { DataShape } from './model-kind.ts'
import { dataInputs, type ModelData, modelData } from './module-data.ts'
import { callExport, moduleError, optionalFunction } from './module-error.ts'
import { withLogits } from './sequence-model.ts'

/**
 * A parameter in the list of a module's `init`.
 * @default `part`: a part of its own, `parameters-0` for the first in the list
 */
export type ModuleParameter = Omit<ModelParameter, 'part'> & Partial<Pick<ModelParameter, 'part'>>

/** Third argument of a module's `loss`. */
export interface Mode {
  /** False in evaluation, where operations such as dropout must be inactive. */
  training: boolean
}

type Init = (data: ModelData) => readonly ModuleParameter[]
type Loss = (parameters: NamedTensors, batch: NamedTensors, mode: Mode) => Scalar
type Metrics = (parameters: NamedTensors, batch: NamedTensors) => Readonly<Record<string, Scalar>>
type Logits = (parameters: NamedTensors, tokens: Tensor) => Tensor

export interface ModuleModelInit {
  /** The path of the model's file, for messages. */
  file: string
  data: DataShape
  /** The number of tokens in a window of text. */
  context: number
  /** Seed of the initial values of a LayersModel's layers. */
  seed: number
}

/**
 * Opens the model in a user's file. The file is imported only if its hash matches the run's.
 * @throws MurmurError `MODEL_MISSING`, `MODEL_MISMATCH`, `MODEL_INVALID`
 */
export async function openModule(file: ModuleFile, init: Omit<ModuleModelInit, 'file'>): Promise<Model> {
  return await moduleModel(await importModule(file), { ...init, file: file.path })
}

/**
 * Creates the model of a module that exports either `init` and `loss`, or `createModel`. docs/reference/custom-models.md documents both.
 * @throws MurmurError `MODEL_INVALID`
 */
export async function moduleModel(exports: ModuleExports, init: ModuleModelInit): Promise<Model> {
  const { file } = init
  await importTfjs('public/chained_ops/register_all_chained_ops.js') // chained methods such as x.add(y), which tfjs-layers needs
  const data = modelData(init.data, init.context)
  const suits = exports.data
  if (suits !== undefined && suits !== data.kind) {
    throw moduleError(file, `it exports \`data\` as ${String(suits)}, and the run's data.kind is ${data.kind}`)
  }
  if (typeof exports.createModel === 'function') {
    const create = exports.createModel as (data: ModelData) => LayersModel
    await loadJavascript()
    const { isLayersModel, layersModel } = await import('./layers-model.ts')
    const made = callExport(file, 'createModel', () =>
      withMathRandom(random(init.seed).fork('model'), () => onBackend('cpu', () => create(data))),
    )
    if (!isLayersModel(made)) throw moduleError(file, 'expected `createModel` to return a tf.LayersModel')
    return layersModel(made, exports, { file, data })
  }
  const parameters = readParameters(exports, file, data)
  if (typeof exports.loss !== 'function') throw moduleError(file, 'expected it to export a function `loss`')
  const functions = { loss: exports.loss as Loss, metrics: optionalFunction<Metrics>(exports, 'metrics', file) }
  const model = new PlainModel(functions, parameters, file, data)
  const logits = optionalFunction<Logits>(exports, 'logits', file)
  return logits ? withLogits(model, (...args) => callExport(file, 'logits', () => logits(...args)), data) : model
}

function readParameters(exports: ModuleExports, file: string, data: ModelData): ModelParameter[] {
  if (typeof exports.init !== 'function') {
    throw moduleError(file, 'expected it to export `init` and `loss`, or `createModel`')
  }
  const listed: unknown = callExport(file, 'init', () => (exports.init as Init)(data))
  if (!Array.isArray(listed) || listed.length === 0) {
    throw moduleError(file, 'expected `init` to return a list of at least one {name, shape, initialize}')
  }
  const names = new Set<string>()
  return groupsAsParts<Partial<ModuleParameter>>(listed).map((parameter: Partial<ModuleParameter> | undefined, i) => {
    const { name, shape, initialize, part = `parameters-${i}`, matrices } = parameter ?? {}
    if (typeof name !== 'string' || name === '' || names.has(name)) {
      throw moduleError(file, `expected every parameter of \`init\` to have a unique name, got ${String(name)}`)
    }
    if (!Array.isArray(shape) || !shape.every(size => Number.isInteger(size) && size >= 1)) {
      throw moduleError(file, `expected the shape of the parameter ${name} to be a list of integers >= 1`)
    }
    if (typeof initialize !== 'function') {
      throw moduleError(file, `expected the parameter ${name} to have a function \`initialize(values, random)\``)
    }
    if (typeof part !== 'string' || !/^[\w.-]{1,24}$/.test(part)) {
      throw moduleError(
        file,
        `expected the part of the parameter ${name} to be 1 to 24 letters, digits, dots and dashes`,
      )
    }
    if (matrices !== undefined && !(shape.length >= 2 && Number.isInteger(shape.at(-1) / matrices) && matrices >= 1)) {
      throw moduleError(
        file,
        `expected \`matrices\` of the parameter ${name} to be a number of matrices that divides its last axis, got ${matrices}`,
      )
    }
    names.add(name)
    return { name, shape: [...(shape as number[])], part, initialize, ...(matrices && { matrices }) }
  })
}

class PlainModel implements Model {
  readonly parameters: readonly ModelParameter[]
  readonly #functions: { loss: Loss; metrics: Metrics | undefined }
  readonly #file: string
  readonly #data: ModelData

  constructor(
    functions: { loss: Loss; metrics: Metrics | undefined },
    parameters: readonly ModelParameter[],
    file: string,
    data: ModelData,
  ) {
    this.#functions = functions
    this.parameters = parameters
    this.#file = file
    this.#data = data
  }

  inputs(batchSize: number): InputSpec[] {
    return dataInputs(this.#data, batchSize)
  }

  tokens(batchSize: number): number {
    return this.#data.kind === 'text' ? batchSize * this.#data.context : batchSize
  }

  loss(parameters: NamedTensors, batch: NamedTensors): Scalar {
    const read = new Set<string>()
    const loss = this.#lossOf(this.#guarded(parameters, read), batch, true)
    const unused = this.parameters.find(({ name }) => !read.has(name))
    if (unused) throw moduleError(this.#file, `\`loss\` does not use the parameter ${unused.name} that \`init\` lists`)
    return loss
  }

  evaluate(parameters: NamedTensors, batch: NamedTensors): Measured {
    const { metrics } = this.#functions
    const guarded = this.#guarded(parameters)
    const measured = metrics && callExport(this.#file, 'metrics', () => metrics(guarded, batch))
    for (const [name, value] of Object.entries(measured ?? {})) this.#requireScalar(`metrics.${name}`, value)
    return { ...measured, loss: this.#lossOf(guarded, batch, false) }
  }

  #lossOf(parameters: NamedTensors, batch: NamedTensors, training: boolean): Scalar {
    const { loss } = this.#functions
    return this.#requireScalar(
      'loss',
      callExport(this.#file, 'loss', () => loss(parameters, batch, { training })),
    )
  }

  /**
   * Wraps the parameters, so that reading one that `init` does not list throws. The names that are read go into `read`.
   */
  #guarded(parameters: NamedTensors, read?: Set<string>): NamedTensors {
    return new Proxy(parameters, {
      get: (target, name) => {
        if (typeof name !== 'string') return Reflect.get(target, name)
        if (!Object.hasOwn(target, name)) {
          const known = Object.keys(target).join(', ')
          throw moduleError(this.#file, `there is no parameter ${name}; \`init\` lists ${known}`)
        }
        read?.add(name)
        return target[name]
      },
    })
  }

  #requireScalar(name: string, value: unknown): Scalar {
    if (value instanceof Tensor && value.rank === 0 && value.dtype === 'float32') return value as Scalar
    const got = value instanceof Tensor ? `${value.dtype} of shape [${value.shape}]` : typeof value
    throw moduleError(this.#file, `expected \`${name}\` to give a float32 scalar tensor, got ${got}`)
  }
}
