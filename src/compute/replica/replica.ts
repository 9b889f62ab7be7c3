import { MurmurError } from '../../core/errors.ts'
import type { ParameterLayout, TensorSpec } from '../../core/model/layout.ts'
import type { GradientNorms } from '../../core/model/step-scaling.ts'
import type { SparseCall } from '../../core/vectors/parameters.ts'
import type { BackendName, Batch, GradientInit, MeasureInit, Measurement } from '../engine/engine.ts'
import type { Pooling } from '../optim/pooling.ts'
import type { ExpertFeedback } from './expert-feedback.ts'

/** A vector of an optimizer's state: the values for some of the model's tensors, or for all, in the layout's order. */
export interface StateVector {
  tensors: readonly Pick<TensorSpec, 'name' | 'shape'>[]
  values: Float32Array
}

/** Copies of a replica's vectors. */
export interface ReplicaVectors {
  /** The parameters, in the layout's order. */
  parameters: Float32Array
  /** The vectors named in `Replica.optimizerState`. */
  optimizer: Readonly<Record<string, StateVector>>
}

export interface StateRange {
  name: string
  offset: number
  length: number
  writes: boolean
}

export interface UpdateInit extends Pick<GradientInit, 'stepsLeft' | 'meanwhile'> {
  /** The norms by which all sites clip alike. They and `pooling` are given if the run has several sites. */
  norms?: GradientNorms | undefined
  pooling?: Pooling | undefined
  learningRate: number
  /** The factor on the learning rate for the trunk of sequence-routed experts, in [0, 1]. @default 1 */
  trunkRate?: number
  /** Updates made since the optimizer's state was zero. */
  age: number
  /** Seed of random operations in this step, such as dropout masks: an integer. */
  seed: number
  /** May change the batch's gradient before clipping and the update. Not called if the gradient is not finite. */
  reduce?: (gradient: Float32Array<SharedArrayBuffer>) => Promise<void>
  /** Called when the gradient is ready, just before the parameters change. Not called if they stay unchanged. */
  beforeChange?: () => void
  /** The number of this step, from 1, and the share of the run that it completes. @default the run is well under way */
  position?: { step: number; share: number } | undefined
  /** Whether the run ends with this step. @default false */
  isLast?: boolean
  /** Ends a wait for other peers: the update then rejects with its reason, and nothing has changed. */
  signal?: AbortSignal
}

/** For a replica whose gradient stays on a device. @throws MurmurError `USAGE` if the update is to average it */
export function refuseReduce({ reduce }: UpdateInit, backend: BackendName): void {
  if (!reduce) return
  throw new MurmurError({
    code: 'USAGE',
    message: `Expected a backend that keeps gradients in main memory, such as cpu, for averaging gradients, got ${backend}`,
    details: { backend },
  })
}

export interface UpdateReport {
  /** The mean loss over the batch. */
  loss: number
  /** Euclidean norm of the gradient before clipping. */
  gradientNorm: number
}

/**
 * One peer's copy of the model: parameters and optimizer state, in main memory or on a device, and the operations on
 * them. Calls must not overlap.
 */
export interface Replica {
  /** The backend that computes the updates. */
  readonly backend: BackendName
  /** The number of CPU threads. */
  readonly threads: number
  readonly layout: ParameterLayout
  /** See `Optimizer.state`. */
  readonly optimizerState: Readonly<Record<string, ParameterLayout>>
  /** The parameters, for reading only. Absent where they are not one array in main memory. */
  readonly parameters?: Float32Array<SharedArrayBuffer>
  /** A count of the changes of the parameters, the expert's included. It stands in for `parameters` on a device. */
  readonly changes?: number
  /** The number of examples that `evaluate` should get at once. @default those of a validation batch */
  readonly scoredTogether?: number | undefined
  /** The feedback for copied experts. Absent where the run has none, and where gradients are in a device's memory. */
  readonly feedback?: Pick<ExpertFeedback, 'take' | 'apply'> | undefined
  /** True while an update waits for other peers. `read`, `add` and `evaluate` may be called meanwhile. @default false */
  readonly isWaiting?: boolean
  /** Milliseconds for which all updates so far have waited for other peers, or rehearsed faster ways. @default 0 */
  readonly waitedMs?: number
  /**
   * Makes one step of the optimizer. Where the loss or the gradient is not finite, nothing changes and the report says
   * so.
   * @throws MurmurError `USAGE` if `reduce` is given and the gradient is in a device's memory
   */
  update(batch: Batch, init: UpdateInit): Promise<UpdateReport>
  /** Returns the loss and metrics of the current parameters on a batch. */
  evaluate(batch: Batch, init?: MeasureInit): Promise<Measurement>
  /** Copies `into.length` parameters from `offset`. */
  read(offset: number, into: Float32Array): Promise<void>
  /** Sets all parameters, and leaves the optimizer alone. Absent where other peers hold some of them. */
  write?(parameters: Float32Array): void | Promise<void>
  /** Adds `scale * delta` to the parameters from `offset`. */
  add(offset: number, delta: Float32Array, scale: number): Promise<void>
  /**
   * Returns the dot product of the last gradient with a delta of the parameters from `offset`. The first call may return
   * undefined, because gradients are stored only from then on. Absent where gradients are out of reach.
   */
  slope?(offset: number, delta: Float32Array): number | undefined | Promise<number | undefined>
  /** See `ParameterHost.workSparse`. @param bias the second moment's ratio to the bias-corrected one */
  workSparse?(call: SparseCall, bias: number): Promise<SparseCall>
  /** Shows `visit` a range of a vector of `optimizerState`, which it may change if `writes` is set. */
  visitState?(range: StateRange, visit: (values: Float32Array) => void): Promise<void>
  /** Copies parameters and optimizer state. */
  save(into: ReplicaVectors): Promise<void>
  /**
   * Updates only these shards from now on, and holds optimizer state only for them, so `optimizerState` changes. The
   * state of newly trained shards is zero. Absent where all shards are always updated.
   */
  train?(shards: readonly string[]): Promise<void>
  /** Sets parameters and optimizer state; without optimizer vectors, the state is reset to zero. */
  restore(parameters: Float32Array, optimizer?: ReplicaVectors['optimizer']): Promise<void>
  /** Frees native sessions and device memory. */
  release(): Promise<void>
}
