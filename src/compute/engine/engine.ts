import type { Tensor } from '@tensorflow/tfjs-core'
import type { ParameterLayout } from '../../core/model/layout.ts'
import type { InputSpec, Model, NamedTensors } from '../models/model.ts'
import type { ModelMemory } from '../models/model-memory.ts'

/** A model's loss and metrics, as means over examples. */
export interface Measurement {
  readonly loss: number
  /** The model's metrics by name. */
  readonly metrics: Readonly<Record<string, number>>
  /** The most probable token in place of each trained one. Only some graphs report this, and only for examples. */
  readonly best?: readonly number[] | undefined
}

/** Averages measurements. @param weights in proportion to their numbers of examples. @default equal weights */
export function meanMeasurement(parts: readonly Measurement[], weights = parts.map(() => 1)): Measurement {
  const total = weights.reduce((sum, weight) => sum + weight, 0)
  const mean = (of: (part: Measurement) => number) =>
    parts.reduce((sum, part, i) => sum + of(part) * weights[i]!, 0) / total
  const names = Object.keys(parts[0]?.metrics ?? {})
  return {
    ...(parts[0]?.best && { best: parts.flatMap(part => part.best!) }),
    loss: mean(part => part.loss),
    metrics: Object.fromEntries(names.map(name => [name, mean(part => part.metrics[name]!)])),
  }
}

/** Execution providers of onnxruntime, which run the traced graph. */
export const tracedBackends = ['cpu', 'webgpu', 'cuda'] as const
export type TracedBackend = (typeof tracedBackends)[number]

/** Backends of tfjs, which run the model operation by operation, in order of preference. */
export const eagerBackends = ['tensorflow', 'javascript'] as const
export type EagerBackend = (typeof eagerBackends)[number]

export type BuiltInBackend = TracedBackend | EagerBackend

/** The name of any backend. `pytorch` is a Python process, which computes only pretrained models. */
export type BackendName = BuiltInBackend | 'pytorch'

/** Values of the option `backend`; `auto` selects the best backend that works on this machine. */
export const backendChoices = ['auto', ...tracedBackends, ...eagerBackends, 'pytorch'] as const
export type BackendChoice = (typeof backendChoices)[number]

export const isEager = (name: BackendName): name is EagerBackend => (eagerBackends as readonly string[]).includes(name)

export interface EngineInit {
  /** @default 'cpu' */
  backend?: TracedBackend
  /** CPU threads. Must be >= 1. @default 1 */
  threads?: number
  /** @default 'float32' */
  precision?: Precision
}

/** `mixed`: matrix products and convolutions in float16, all other operations in float32. */
export const precisions = ['float32', 'mixed'] as const
export type Precision = (typeof precisions)[number]

/** One batch: flat arrays with the names and layouts of the model's `inputs`. */
export type Batch = Readonly<Record<string, Int32Array | Float32Array>>

/**
 * A model compiled for one batch size and given memory. The runtime reads `parameters` and writes `gradients` in place,
 * without copies. Both are flat views of SharedArrayBuffers in the layout's order.
 */
export interface TrainingGraph {
  /** The backend that runs the graph. Differs from the engine's after a fallback. */
  readonly backend: BackendName
  readonly threads: number
  /** Minimum memory for intermediate values; undefined for eager backends. */
  readonly activationBytes: number | undefined
  /**
   * True while `lossAndGradients` waits for other peers. The parameters may be read and changed meanwhile.
   * @default false
   */
  readonly isWaiting?: boolean
  /** The time spent waiting for other peers: see `Replica.waitedMs`. */
  readonly waitedMs?: number
  /** Forward and backward pass. Returns the loss and writes d loss / d parameters to `gradients`. */
  lossAndGradients(batch: Batch, init?: GradientInit): Promise<number>
  /** Is called once the gradients of the last step have been read. */
  updated?(): void
  /** Loss and metrics of the model's `evaluate`. Forward pass only, without dropout. */
  evaluate(batch: Batch, init?: MeasureInit): Promise<Measurement>
  /**
   * Replaces the matrices between layers (`TensorSpec.matrices`) in a vector of the layout, such as a momentum, by
   * nearly orthogonal ones of the same direction: see `orthogonalize.ts`. Other values stay.
   * @param layout the vector's layout. @default the memory's
   */
  orthogonalize(vector: Float32Array, layout?: ParameterLayout): Promise<void>
  /** Frees native sessions and other resources. */
  release(): Promise<void>
}

export interface MeasureInit {
  /** Whether activations must reach other pipeline stages without rounding. @default false */
  isExact?: boolean
}

export interface GradientInit {
  /**
   * Seed of the dropout masks, an integer: the same seed gives the same masks.
   * @default 0
   */
  seed?: number
  /**
   * Scale of the loss in a backward pass in float16. The gradients are the same except for rounding.
   * @default 1
   */
  lossScale?: number
  /** Whether the run ends with this step. A stage then sends no batch ahead, from which only the others would learn. */
  isLast?: boolean | undefined
  /** The steps that are expected to follow, over which a faster way of computing could pay for itself. @default 0 */
  stepsLeft?: number | undefined
  /** Work for this thread while another process computes. Backends that keep this thread busy do not call it. */
  meanwhile?: (() => void) | undefined
  /** Ends a wait for other peers, or a block-wise pass, which can take minutes. @default it never fires */
  signal?: AbortSignal | undefined
}

/** A model's parameters, and the frozen ones that it reads beside them. */
export type ReadMemory = ModelMemory & Pick<Model, 'frozen'>

export interface TrainingMemory extends ModelMemory {
  gradients: Float32Array<SharedArrayBuffer>
  /** Names of the shards that are trained. The gradients of the others are never written, unless for feedback. @default all */
  trains?: readonly string[] | undefined
  /** Whether the experts that other peers train get gradients too. @default false */
  feedback?: boolean | undefined
}

/** The tensors whose gradients are computed. */
export const gradientTensors = ({
  layout,
  trains,
  feedback,
}: Pick<TrainingMemory, 'layout' | 'trains' | 'feedback'>): ParameterLayout['tensors'] =>
  trains && !feedback ? layout.tensors.filter(({ shard }) => trains.includes(shard)) : layout.tensors

export interface InferenceMemory extends ReadMemory {
  /** Every run writes its output here. A large output that is new in every run keeps the garbage collector busy. @default new memory */
  output?: Float32Array<SharedArrayBuffer> | undefined
}

/** A compiled pure function of parameters and inputs, for evaluation and generation. */
export interface InferenceGraph {
  /** Returns each output as a flat array: the memory's `output`, or else a new one. */
  run(batch: Batch): Promise<Float32Array[]>
  release(): Promise<void>
}

export interface Engine {
  readonly backend: BackendName
  readonly threads: number
  readonly precision: Precision
  /**
   * Compiles a model's loss and gradients for one batch size.
   * @throws MurmurError `KERNEL_UNSUPPORTED` naming the kernel, `BACKEND_UNAVAILABLE`
   */
  compileTraining(model: Model, batchSize: number, memory: TrainingMemory): Promise<TrainingGraph>
  /** Compiles `forward`, which maps parameters and inputs to a tensor as plain tfjs code. */
  compileInference(
    forward: (parameters: NamedTensors, batch: NamedTensors) => Tensor,
    inputs: readonly InputSpec[],
    memory: InferenceMemory,
  ): Promise<InferenceGraph>
}
