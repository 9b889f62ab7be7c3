import { type Arena, createArena, type VectorLocation } from '../../core/arena.ts'
import { errorFromData, MurmurError } from '../../core/errors.ts'
import type { ParameterLayout } from '../../core/layout.ts'
import type { Applied, GradientReducer, MomentShares, Moments, Stamp, Trial } from '../../core/parameters.ts'
import type { ShardHost } from '../../core/shard-host.ts'
import type { SliceHost } from '../../core/slice-host.ts'
import type { StageHost } from '../../core/stage-host.ts'
import type { StepScaling } from '../../core/step-scaling.ts'
import { startThread, type Thread, threadsShareMemory } from '../../core/thread.ts'
import { copyVector } from '../../core/vector.ts'
import type { BuildTrainerInit } from './build-trainer.ts'
import { frozenViews } from './frozen-views.ts'
import { LinkAnswers, type ShardCall } from './shard-port.ts'
import { SteadyParameters } from './steady-parameters.ts'
import type {
  EvaluateInit,
  Evaluation,
  ExpertAccess,
  ScoreInit,
  StepReport,
  Trainer,
  TrainerDescription,
  TrainerState,
} from './trainer.ts'
import type { TrainerConfig } from './trainer-config.ts'
import type { ToTrainer, TrainerCalls, TrainerMessage, TrainerMethod, TrainerWorkerData } from './worker-protocol.ts'

type TrainerThread = Thread<ToTrainer, TrainerMessage>

/**
 * Starts a trainer in its own thread, or in this one in a page that is not isolated, whose threads cannot share memory.
 * @throws MurmurError the errors of `buildTrainer`; the signal's reason
 */
export async function workerTrainer(config: TrainerConfig, init: BuildTrainerInit = {}): Promise<Trainer> {
  if (!threadsShareMemory) {
    const { buildTrainer } = await import('./build-trainer.ts')
    return await buildTrainer(config, init)
  }
  const { signal, onTokenising, onNotice, arena = createArena() } = init
  signal?.throwIfAborted()
  const data: TrainerWorkerData = { config, memory: arena.memory, views: frozenViews(config.own.models) }
  const worker: TrainerThread = startThread('trainer', import.meta.url, data)
  const ready = Promise.withResolvers<Trainer>()
  const calls = new WorkerCalls(worker)
  const answers = new LinkAnswers(worker, arena)
  worker.ended.then(({ how, cause }) => {
    calls.fail(new MurmurError({ code: 'TRAINER_FAILED', message: `The trainer's thread ${how}`, cause }))
    answers.end()
  })
  worker.onMessage(message => {
    if (message.type === 'ready') ready.resolve(new WorkerTrainer({ worker, calls, arena, answers }, message))
    else if (message.type === 'failed') calls.fail(errorFromData(message.error))
    else if (message.type === 'tokenising') onTokenising?.(message.progress)
    else if (message.type === 'notice') onNotice?.(message.notice)
    else if (message.type === 'hand-over' || message.type === 'hand-over-cancelled') answers.receive(message)
    else calls.receive(message)
  })
  calls.failed.then(ready.reject)
  const cancel = () => worker.postMessage({ cancel: 'building' })
  signal?.addEventListener('abort', cancel)
  try {
    return await ready.promise
  } catch (error) {
    await worker.terminate()
    signal?.throwIfAborted()
    throw error
  } finally {
    signal?.removeEventListener('abort', cancel)
  }
}

interface PendingCall {
  resolve(reply: TrainerCalls[TrainerMethod]['reply']): void
  reject(error: unknown): void
}

/**
 * Matches the requests to a trainer's thread with their replies. After `fail`, every request fails with the same error.
 */
class WorkerCalls {
  /** Resolves with the reason when the worker can answer no more. */
  readonly failed: Promise<unknown>
  onStep: (report: StepReport) => void = () => {}
  onReduce: (step: number, gradient: VectorLocation) => Promise<void> = async () => {}
  readonly #worker: TrainerThread
  readonly #pending = new Map<number, PendingCall>()
  readonly #resolveFailed: (reason: unknown) => void
  #nextId = 0
  #failure: unknown

  constructor(worker: TrainerThread) {
    this.#worker = worker
    const { promise, resolve } = Promise.withResolvers<unknown>()
    this.failed = promise
    this.#resolveFailed = resolve
  }

  get hasFailed(): boolean {
    return this.#failure !== undefined
  }

  /**
   * Sends a request, and returns its reply. The signal only asks the worker to stop; the reply then depends on the
   * method.
   */
  async call<M extends TrainerMethod>(
    method: M,
    request: TrainerCalls[M]['request'],
    signal?: AbortSignal,
  ): Promise<TrainerCalls[M]['reply']> {
    if (this.#failure) throw this.#failure
    const id = this.#nextId++
    const cancel = () => this.#worker.postMessage({ cancel: id })
    try {
      return await new Promise((resolve, reject) => {
        // The worker answers a request of method M with M's reply (worker-protocol.ts), which the map cannot express.
        this.#pending.set(id, { resolve: resolve as PendingCall['resolve'], reject })
        this.#worker.postMessage({ id, method, request } as ToTrainer)
        if (signal?.aborted) cancel()
        else signal?.addEventListener('abort', cancel)
      })
    } finally {
      signal?.removeEventListener('abort', cancel)
    }
  }

  receive(message: Extract<TrainerMessage, { type: 'step' | 'reduce' | 'reply' | 'error' }>): void {
    if (this.#failure) return // a late message of a terminated thread, whose caller already has the error
    if (message.type === 'step') {
      this.onStep(message.report)
      return
    }
    if (message.type === 'reduce') {
      void this.onReduce(message.step, message.gradient).finally(() => this.#worker.postMessage({ reduced: true }))
      return
    }
    const call = this.#pending.get(message.id)
    this.#pending.delete(message.id)
    if (message.type === 'reply') call?.resolve(message.reply)
    else call?.reject(errorFromData(message.error))
  }

  fail(error: unknown): void {
    this.#failure ??= error
    this.#resolveFailed(this.#failure)
    for (const call of this.#pending.values()) call.reject(this.#failure)
    this.#pending.clear()
  }
}

interface WorkerComponents {
  worker: TrainerThread
  calls: WorkerCalls
  arena: Arena
  answers: LinkAnswers
}

/**
 * The main thread's proxy of a trainer in a worker thread. Vectors stay in the shared arena, and only their locations
 * are sent.
 */
class WorkerTrainer implements Trainer {
  readonly layout: ParameterLayout
  readonly description: TrainerDescription
  readonly steady: SteadyParameters | undefined
  readonly stage: StageHost | undefined
  readonly slice: SliceHost | undefined
  readonly expert: ExpertAccess | undefined
  readonly #worker: TrainerThread
  readonly #calls: WorkerCalls
  readonly #arena: Arena
  #running = false
  /** The number of deltas that are not applied yet. A snapshot that is asked for after them must include them. */
  #applying = 0
  #lead = 0
  #trunkLead = 0
  #scale = 1
  #steps: number | undefined
  #closing: Promise<void> | undefined

  constructor(
    { worker, calls, arena, answers }: WorkerComponents,
    { layout, description, place, hasExpert, steady }: Extract<TrainerMessage, { type: 'ready' }>,
  ) {
    this.#worker = worker
    this.#calls = calls
    this.#arena = arena
    this.layout = layout
    this.description = description
    this.steady = steady && new SteadyParameters({ ...steady, values: arena.at(steady.values) })
    const link = <Call extends ShardCall, Result>(): Pick<ShardHost<Call, Result>, 'connect' | 'pass'> => ({
      connect: next => {
        answers.next = next
      },
      pass: async (call, values, answer, signal) => {
        const places = { values: arena.locate(values), answer: arena.locate(answer) }
        return (await calls.call('pass', { call, ...places }, signal)) as Result // the result of `pass` in the worker
      },
    })
    const pace: StageHost['pace'] = request => {
      calls.call('pace', request).catch(() => {}) // `run` reports a thread that died
    }
    this.stage = place.stage && { ...place.stage, ...link(), pace }
    this.slice = place.slice && { ...place.slice, ...link() }
    if (hasExpert)
      this.expert = {
        read: moment => calls.call('readExpert', moment),
        write: async state => void (await calls.call('writeExpert', state)),
      }
  }

  async run(
    until: number,
    onStep: (report: StepReport) => void,
    signal: AbortSignal,
    reduceGradient?: GradientReducer,
  ): Promise<void> {
    if (this.#running) {
      throw new MurmurError({ code: 'TRAINER_FAILED', message: 'Cannot run: the trainer is running' })
    }
    if (signal.aborted) return
    this.#running = true
    this.#calls.onStep = onStep
    this.#calls.onReduce = async (step, gradient) => await reduceGradient?.(this.#arena.at(gradient), step, signal)
    try {
      await this.#calls.call('run', { until, reducing: reduceGradient !== undefined }, signal)
    } finally {
      this.#running = false
    }
  }

  leadSchedule(lead: number, steps?: number, scale = 1, trunkLead = 0): void {
    if (lead === this.#lead && steps === this.#steps && scale === this.#scale && trunkLead === this.#trunkLead) return
    this.#scale = scale
    this.#steps = steps
    this.#lead = lead
    this.#trunkLead = trunkLead
    this.#calls.call('leadSchedule', { lead, steps, scale, trunkLead }).catch(() => {}) // `run` reports a thread that died
  }

  scaleSteps(scaling: StepScaling): void {
    this.#calls.call('scaleSteps', scaling).catch(() => {}) // `run` reports a thread that died
  }

  allocate(length: number): Float32Array<SharedArrayBuffer> {
    return this.#arena.floats(length)
  }

  peek(offset: number, length: number, read: (values: Float32Array) => void): Stamp | undefined {
    // A thread that has ended holds its parameters for ever, and would apply nothing that follows from them.
    const isCurrent = this.#applying === 0 && !this.#closing && !this.#calls.hasFailed
    return isCurrent ? this.steady?.peek(offset, length, read) : undefined
  }

  async snapshot(offset: number, into: Float32Array<SharedArrayBuffer>, signal?: AbortSignal): Promise<Stamp> {
    signal?.throwIfAborted()
    const copied = this.peek(offset, into.length, values => copyVector(into, values))
    if (copied) return copied
    return await this.#calls.call('snapshot', { offset, into: this.#arena.locate(into) }, signal)
  }

  async apply(
    offset: number,
    delta: Float32Array<SharedArrayBuffer>,
    scale: number,
    withSlope = false,
  ): Promise<Applied> {
    this.#applying += 1
    try {
      return await this.#calls.call('apply', { offset, delta: this.#arena.locate(delta), scale, withSlope })
    } finally {
      this.#applying -= 1
    }
  }

  async tryOut(offset: number, delta: Float32Array<SharedArrayBuffer>, scale: number): Promise<Trial | undefined> {
    return await this.#calls.call('tryOut', { offset, delta: this.#arena.locate(delta), scale })
  }

  async readMoments(offset: number, { first, second }: Moments): Promise<boolean> {
    const arena = this.#arena
    return await this.#calls.call('readMoments', { offset, first: arena.locate(first), second: arena.locate(second) })
  }

  async mixMoments(offset: number, { first, second }: Moments, shares: MomentShares): Promise<void> {
    const arena = this.#arena
    await this.#calls.call('mixMoments', { offset, first: arena.locate(first), second: arena.locate(second), shares })
  }

  async addMoments(offset: number, { first, second }: Moments): Promise<void> {
    const arena = this.#arena
    await this.#calls.call('addMoments', { offset, first: arena.locate(first), second: arena.locate(second) })
  }

  async evaluate(signal?: AbortSignal, init: EvaluateInit = {}): Promise<Evaluation> {
    signal?.throwIfAborted()
    return await this.#calls.call('evaluate', init, signal)
  }

  /** @param parameters the parameters to evaluate, which must lie in shared memory */
  async score(parameters: Float32Array, { captures }: ScoreInit, signal: AbortSignal): Promise<Evaluation | undefined> {
    signal.throwIfAborted()
    return await this.#calls.call('score', { parameters, captures }, signal)
  }

  async save(): Promise<TrainerState> {
    return await this.#calls.call('save', null)
  }

  async restore(state: TrainerState): Promise<void> {
    await this.#calls.call('restore', state)
  }

  async adopt(parameters: Float32Array, step: number): Promise<void> {
    await this.#calls.call('adopt', { parameters, step })
  }

  async train(shards: readonly string[]): Promise<void> {
    await this.#calls.call('train', { shards })
  }

  async takeFeedback(expert: string, into: Float32Array<SharedArrayBuffer>): Promise<void> {
    await this.#calls.call('takeFeedback', { expert, into: this.#arena.locate(into) })
  }

  async applyFeedback(expert: string, feedback: Float32Array<SharedArrayBuffer>, weight: number): Promise<void> {
    await this.#calls.call('applyFeedback', { expert, feedback: this.#arena.locate(feedback), weight })
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    // This settles at the end of the current step. It cannot be faster: terminating a thread during onnxruntime's
    // native code aborts the whole process. An error does not matter, because the thread has ended or is terminated
    // next.
    await this.#calls.call('close', null).catch(() => {})
    this.#calls.fail(new MurmurError({ code: 'TRAINER_FAILED', message: 'The trainer is closed' }))
    await this.#worker.terminate()
  }
}
