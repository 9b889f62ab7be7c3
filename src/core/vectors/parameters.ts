import type { LongVector } from './long-vector.ts'

/**
 * The interface between trainer and exchange: a parameter vector with one writer. Other components read snapshots and
 * submit additive deltas, which the writer applies between its steps.
 */
export interface ParameterHost {
  /**
   * Allocates a vector of zeros for snapshots and deltas, in the memory where both are fastest. It is freed only with
   * the host, so allocate once.
   */
  allocate(length: number): Float32Array<SharedArrayBuffer>
  /**
   * Allocates zeros for a temporary copy of the model, on disk if it is large. If a host has this method, its
   * `snapshot` takes any array. @default memory
   */
  scratch?(length: number): LongVector
  /**
   * Copies `into.length` parameters from `offset`, all from the same step: during a step if they do not change then, else at its end.
   * A copy has every delta that was submitted before it.
   * `into` must be a view of a SharedArrayBuffer.
   */
  snapshot(offset: number, into: Float32Array<SharedArrayBuffer>, signal?: AbortSignal): Promise<Stamp>
  /**
   * Shows `read` what a snapshot would copy, if that need not wait; else returns undefined and does not call it. The
   * writer may have to wait for `read`, which must take no longer than a copy, and neither change the values nor hold
   * on to them.
   */
  peek?(offset: number, length: number, read: (values: Float32Array) => void): Stamp | undefined
  /**
   * Adds `scale * delta` to the parameters from `offset` at the next step boundary. Never both cancelled and applied:
   * once accepted, it is applied, and the promise resolves then. `delta` may be reused as soon as the promise resolves.
   * @param withSlope whether to compute the result's `slope` too. @default false
   * @param latest if more steps than this are finished by then, nothing changes and the result `isLate`. @default no limit
   */
  apply(
    offset: number,
    delta: Float32Array<SharedArrayBuffer>,
    scale: number,
    withSlope?: boolean,
    latest?: number,
  ): Promise<Applied>
  /**
   * Measures what applying a delta would do to the loss of the last step's batch. Changes nothing; costs two forward
   * passes. Resolves with undefined where there is no such batch. Absent where nothing can be computed.
   */
  tryOut?(offset: number, delta: Float32Array<SharedArrayBuffer>, scale: number): Promise<Trial | undefined>
  /** Replaces values by the nearest that the parameters from `offset` can hold. Absent where those are float32. */
  round?: ((offset: number, values: Float32Array) => void) | undefined
  /** Copies the optimizer's moments of the parameters from `offset`. Resolves with false if it has none yet. */
  readMoments?(offset: number, into: Moments): Promise<boolean>
  /** Moves the optimizer's moments towards a partner's at the next step boundary. */
  mixMoments?(offset: number, partner: Moments, shares: MomentShares): Promise<void>
  /**
   * Adds a delta to the optimizer's moments at the next step boundary. A late delta may exceed what is left of the
   * second moment, so that moment never falls below a quarter of itself or an eighth of the first delta's square.
   * @default pairs use `mixMoments`, which drops recent gradients
   */
  addMoments?: ((offset: number, delta: Moments) => Promise<void>) | undefined
  /**
   * Does arithmetic of `sparse` averaging where the parameters lie: between two steps, and in the order of the calls.
   * Only `exchange/sparse/device-work.ts` knows what the calls mean. Their bytes must stay unchanged until the answer,
   * and the caller may free them then, as it may the answer's.
   * @default the peer computes on snapshots
   */
  workSparse?: ((call: SparseCall) => Promise<SparseCall>) | undefined
  /** Where `workSparse` finds the values, in ascending order of `offset`. @default at their offsets */
  readonly spans?: readonly TrainerSpan[] | undefined
}

/** A call of `ParameterHost.workSparse`, or its answer: fields that JSON can hold, and bytes. */
export interface SparseCall {
  fields: Record<string, unknown>
  bytes: Uint8Array
}

/** Values that are adjacent both in the run's vector, from `offset`, and in the trainer's, from `own`. */
export interface TrainerSpan {
  offset: number
  own: number
  length: number
  /** The factor by which the run's vector holds the values. @default 1 */
  scale?: number
}

/**
 * Running means of the gradient and of its square, bias-corrected so that optimizers of different ages can be compared.
 * Where an optimizer has only momentum, `second` holds the mean square of that tensor's momentum, which gives its
 * scale.
 */
export interface Moments {
  /** The first moment. It may be empty, to read or mix the second moment alone. */
  first: Float32Array<SharedArrayBuffer>
  second: Float32Array<SharedArrayBuffer>
}

/** How much of the way to a partner's moments to go, each in [0, 1). */
export type MomentShares = Record<keyof Moments, number>

/** The mean loss of a batch before and after a trial delta, in nats per token. */
export interface Trial {
  before: number
  after: number
  /** A rise of the loss that an honest partner with other data may cause. @default 0 */
  tolerance?: number
}

/**
 * Replaces the gradient of a step by the swarm's average, before clipping and the update. Training waits for it. Never
 * rejects: if the reduction fails, the gradient is unchanged, or zero in a secure run.
 * @param step number of local steps finished before
 */
export type GradientReducer = (
  gradient: Float32Array<SharedArrayBuffer>,
  step: number,
  signal: AbortSignal,
  sum?: SumInit,
) => Promise<void>

export interface SumInit {
  /** The name of this sum among those of its step. @default the step's only sum, of all tensors */
  name?: SumName | undefined
  /** Called before the reducer resolves, if there was an averaging round. */
  onOutcome?: ((outcome: SumOutcome) => void) | undefined
}

/** Names the sum of its step that a gradient is for. Only gradients with equal names are summed. */
export interface SumName {
  /** The number of earlier sums in this step, as with several optimizers. */
  place: number
  /** A 32-bit hash of the tensors that have a gradient; 0 for all. */
  tensors: number
  /** Whether the gradient has overflowed under loss scaling, and is void. */
  overflows?: boolean | undefined
}

export interface SumOutcome {
  /** The sites whose gradients are in the result. */
  contributors: readonly string[]
  /** Whether all sites leave out the rest of this step. The gradient is then zero. */
  isSkipped?: boolean
}

/** The time of a read or write, in the writer's steps. */
export interface Stamp {
  /** The number of local steps finished before the read or write. */
  step: number
}

export interface Applied extends Stamp {
  /** Whether the delta was dropped, because its `latest` step had passed. @default false */
  isLate?: boolean
  /**
   * The amount by which the delta changes the loss of the last step's batch, to first order: its product with that
   * step's gradient. Undefined unless asked for, and where the writer cannot say.
   */
  slope?: number | undefined
  /** The amount of `slope` that an honest partner with other data may cause. @default 0 */
  tolerance?: number
}

/**
 * A page that is not cross-origin isolated has no SharedArrayBuffer. It also has only one thread, so an ordinary buffer
 * serves.
 */
const SharedBuffer = globalThis.SharedArrayBuffer ?? (ArrayBuffer as unknown as SharedArrayBufferConstructor)

export function sharedFloats(length: number): Float32Array<SharedArrayBuffer> {
  return new Float32Array(new SharedBuffer(length * 4))
}

export const scratchOf = (host: Pick<ParameterHost, 'scratch'>, length: number): LongVector =>
  host.scratch?.(length) ?? sharedFloats(length)
