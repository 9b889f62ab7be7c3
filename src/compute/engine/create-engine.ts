import type { Tensor } from '@tensorflow/tfjs-core'
import { requireEngine } from '../../core/distribution.ts'
import { MurmurError } from '../../core/errors.ts'
import type { InputSpec, Model, NamedTensors } from '../models/model.ts'
import { chooseAccelerator } from './choose-backend.ts'
import { eagerEngine } from './eager/eager-engine.ts'
import {
  type BackendChoice,
  type BuiltInBackend,
  backendChoices,
  type Engine,
  eagerBackends,
  type InferenceGraph,
  type InferenceMemory,
  isEager,
  type Precision,
  type TrainingGraph,
  type TrainingMemory,
} from './engine.ts'
import { type BackendNotice, type BackendOrder, type FallbackInit, onFirstBackend } from './fallback.ts'
import { onnxEngine } from './onnx-engine.ts'
import { probeBackend } from './probe.ts'

export interface BackendOrderInit {
  /** CPU threads. `auto` compares a GPU with this many. Must be >= 1. @default 1 */
  threads?: number
  /** Cancels the search of `auto`. */
  signal?: AbortSignal
}

/**
 * The order in which to try backends: first the requested one, or for `auto` an accelerator that works on this machine.
 * Its search takes a second.
 */
export async function orderBackends(choice: BackendChoice, init: BackendOrderInit = {}): Promise<BackendOrder> {
  if (choice === 'pytorch') {
    const message =
      '--backend pytorch computes pretrained models and their LoRA adapters (--base). For other models, choose another backend or write your own loop (docs/guides/pytorch.md)'
    throw new MurmurError({ code: 'USAGE', message })
  }
  requireEngine()
  if (!backendChoices.includes(choice)) {
    throw new TypeError(`Expected \`backend\` to be one of ${backendChoices.join(', ')}, got ${choice}`)
  }
  if (choice !== 'auto') return { names: unique([choice, ...eagerBackends]), first: 'required' }
  const accelerator = await chooseAccelerator(name => probeBackend(name, init))
  return { names: unique([accelerator?.backend ?? 'cpu', 'cpu', ...eagerBackends]), first: 'preferred' }
}

const unique = (names: readonly BuiltInBackend[]): BuiltInBackend[] => [...new Set(names)]

export interface CreateEngineInit extends BackendOrderInit, FallbackInit {
  /** @default 'cpu' */
  backend?: BackendChoice
  /** Precision of traced graphs; tfjs's own backends compute in float32. @default 'float32' */
  precision?: Precision
}

/**
 * Creates an engine that compiles each graph on the first backend that supports it: see `orderBackends` and
 * `onFirstBackend`. Each notice is given once.
 */
export async function createEngine(init: CreateEngineInit = {}): Promise<Engine> {
  const { backend = 'cpu', threads = 1, precision = 'float32', strict, onNotice } = init
  if (!Number.isInteger(threads) || threads < 1) {
    throw new TypeError(`Expected \`threads\` to be an integer >= 1, got ${threads}`)
  }
  const order = await orderBackends(backend, init)
  return new FallbackEngine(order, { threads, precision }, { strict, onNotice: once(onNotice) })
}

function once(onNotice: FallbackInit['onNotice']): (notice: BackendNotice) => void {
  const told = new Set<string>()
  return notice => {
    if (!told.has(notice.message)) onNotice?.(notice)
    told.add(notice.message)
  }
}

interface TracedSettings {
  threads: number
  precision: Precision
}

class FallbackEngine implements Engine {
  readonly backend: BuiltInBackend
  readonly threads: number
  readonly precision: Precision
  readonly #order: BackendOrder
  readonly #fallback: FallbackInit

  constructor(order: BackendOrder, { threads, precision }: TracedSettings, fallback: FallbackInit) {
    this.backend = order.names[0]!
    this.threads = threads
    this.precision = precision
    this.#order = order
    this.#fallback = fallback
  }

  async compileTraining(model: Model, batchSize: number, memory: TrainingMemory): Promise<TrainingGraph> {
    return await this.#compile(engine => engine.compileTraining(model, batchSize, memory))
  }

  async compileInference(
    forward: (parameters: NamedTensors, batch: NamedTensors) => Tensor,
    inputs: readonly InputSpec[],
    memory: InferenceMemory,
  ): Promise<InferenceGraph> {
    return await this.#compile(engine => engine.compileInference(forward, inputs, memory))
  }

  async #compile<T>(compile: (engine: Engine) => Promise<T>): Promise<T> {
    const { threads, precision } = this
    return await onFirstBackend(this.#order, this.#fallback, async name =>
      compile(isEager(name) ? await eagerEngine(name) : onnxEngine({ backend: name, threads, precision })),
    )
  }
}
