import { MurmurError } from '../../core/errors.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import type { SliceHost, StageHost } from '../../core/model/shard-host.ts'
import { ALONE, type StepScaling } from '../../core/model/step-scaling.ts'
import type { Arena } from '../../core/vectors/arena.ts'
import {
  type Applied,
  type GradientReducer,
  type MomentShares,
  type Moments,
  type Stamp,
  sharedFloats,
  type Trial,
} from '../../core/vectors/parameters.ts'
import { allFinite, copyVector } from '../../core/vectors/vector.ts'
import type { BatchSource } from '../data/batches.ts'
import { PreparedBatches } from '../data/prepared-batches.ts'
import type { Batch } from '../engine/engine.ts'
import { poolingAt } from '../optim/pooling.ts'
import type { Replica, ReplicaVectors, UpdateInit } from '../replica/replica.ts'
import type { ReplicaMoments } from '../replica/replica-moments.ts'
import { BoundaryTasks } from './boundary-tasks.ts'
import { EarlySnapshot } from './early-snapshot.ts'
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
import { ValidationSet, type ValidationSetComponents } from './validation-set.ts'

export interface LocalTrainerComponents extends ValidationSetComponents {
  /** Memory for snapshots and deltas. */
  arena: Arena
  batches: BatchSource
  /**
   * Returns the factor on the peak learning rate at a step.
   * @param steps the run's length, where it is not the configured one
   */
  schedule(step: number, steps?: number): number
  moments?: ReplicaMoments
  /** The host of `replica` if that is one of several pipeline stages. `slice` is the same for one of several slices. */
  stage?: StageHost | undefined
  slice?: SliceHost | undefined
}

export interface LocalTrainerInit {
  description: TrainerDescription
  /** The run's length, unless `leadSchedule` gives another. @default unknown */
  steps?: number
  learningRate: number
  /** The optimizer's weight decay, which steps by an expert's feedback use too. */
  weightDecay: number
  /** Number of updates after `adopt` over which the learning rate rises to the schedule's. */
  warmup: number
  /** Seed of random operations in a step, such as dropout masks. The number of the step is added. */
  seed: number
}

/**
 * The built-in trainer: runs the step loop in the thread of its caller. Other peers' updates, evaluations and
 * checkpoints are queued, and run between two steps.
 */
export class LocalTrainer implements Trainer {
  readonly layout: ParameterLayout
  readonly description: TrainerDescription
  readonly steady: SteadyParameters | undefined
  readonly stage: StageHost | undefined
  readonly slice: SliceHost | undefined
  readonly expert: ExpertAccess | undefined
  readonly workSparse: Trainer['workSparse']
  readonly #c: LocalTrainerComponents
  readonly #init: LocalTrainerInit
  readonly #boundary = new BoundaryTasks()
  readonly #early = new EarlySnapshot()
  readonly #batches: PreparedBatches
  readonly #validation: ValidationSet
  #saved: ReplicaVectors | undefined
  /** The batch of the last step, which the next step overwrites. */
  #lastBatch: Batch | undefined
  /** The learning rate of the last step. */
  #learningRate = 0
  #step = 0
  /** Steps by which the schedule is ahead of `#step`. */
  #lead = 0
  #trunkLead = 0
  #scale = 1
  #scaling = ALONE
  #steps: number | undefined
  #optimizerAge = 0
  #previousEnd: number | undefined
  #running: Promise<void> | undefined
  #closing: Promise<void> | undefined

  constructor(components: LocalTrainerComponents, init: LocalTrainerInit) {
    this.#c = components
    this.#init = init
    this.#batches = new PreparedBatches(components.batches)
    this.#validation = new ValidationSet(components, init.description.tokensPerStep)
    this.layout = components.replica.layout
    this.description = init.description
    this.stage = components.stage
    this.slice = components.slice
    const { expert } = components
    this.expert = expert && {
      read: moment => this.#atBoundary(() => expert.read(moment)),
      write: state => this.#atBoundary(() => expert.write(state)),
    }
    const { replica, moments } = components
    if (replica.workSparse)
      this.workSparse = call =>
        this.#atBoundary(() => replica.workSparse!(call, moments?.bias('second', this.#optimizerAge) ?? 0))
    const { parameters } = replica
    // A stage or slice changes while it waits for other peers, in the middle of a step, so it is never steady.
    if (parameters && !this.stage && !this.slice) this.steady = SteadyParameters.of(parameters)
  }

  async run(
    until: number,
    onStep: (report: StepReport) => void,
    signal: AbortSignal,
    reduceGradient?: GradientReducer,
  ): Promise<void> {
    this.#requireIdle('run')
    this.#running = this.#takeSteps(until, onStep, signal, reduceGradient)
    await this.#running
  }

  async #takeSteps(
    until: number,
    onStep: (report: StepReport) => void,
    signal: AbortSignal,
    reduceGradient: GradientReducer | undefined,
  ): Promise<void> {
    try {
      await this.#boundary.drain()
      this.#previousEnd ??= this.#c.clock.now()
      while (this.#step < until && !signal.aborted && !this.#closing) {
        const start = this.#c.clock.now()
        const waitedBefore = this.#waitedMs
        const waiting = reduceGradient && this.#waiting(reduceGradient, signal)
        const partial = await this.#trainStep(signal, waiting?.reduce)
        if (!partial) break
        const end = this.#c.clock.now()
        const stepMs = end - start - (waiting?.ms() ?? 0) - (this.#waitedMs - waitedBefore)
        const report = { ...partial, stepMs, wallMs: end - this.#previousEnd }
        this.#previousEnd = end
        onStep(report)
        await this.#c.clock.turn() // lets the thread receive messages
        await this.#boundary.drain()
      }
    } finally {
      this.#running = undefined
      await this.#boundary.drain()
    }
  }

  get #waitedMs(): number {
    return this.#c.replica.waitedMs ?? 0
  }

  /**
   * Wraps the reducer for the next step to measure the milliseconds spent in it, which do not count as training time.
   */
  #waiting(reduceGradient: GradientReducer, signal: AbortSignal): { reduce: UpdateInit['reduce']; ms(): number } {
    const { clock } = this.#c
    const step = this.#step
    let ms = 0
    return {
      reduce: async gradient => {
        const begun = clock.now()
        await reduceGradient(gradient, step, signal)
        ms += clock.now() - begun
      },
      ms: () => ms,
    }
  }

  /** Makes one step, and returns its report, or undefined if the signal ended a wait for other peers. */
  async #trainStep(
    signal: AbortSignal,
    reduce: UpdateInit['reduce'],
  ): Promise<Omit<StepReport, 'stepMs' | 'wallMs'> | undefined> {
    const { replica, schedule } = this.#c
    const batches = this.#batches
    const rewarm = Math.min(1, (this.#optimizerAge + 1) / Math.max(1, this.#init.warmup))
    const learningRate =
      this.#scale * this.#init.learningRate * Math.min(schedule(this.#step + this.#lead, this.#steps), rewarm)
    const seed = (this.#init.seed + this.#step) | 0
    const position = batches.save()
    this.#lastBatch = batches.next()
    this.steady?.hold(this.#step)
    const beforeChange = () => this.steady?.release()
    const step = this.#step + 1
    const share = (step + this.#lead) / (this.#steps ?? this.#init.steps ?? 1)
    const init = {
      norms: this.#scaling.norms,
      pooling: poolingAt(step, this.#scaling.pooledSites),
      learningRate,
      trunkRate: this.#trunkRate(),
      age: this.#optimizerAge,
      seed,
      reduce,
      beforeChange,
      position: { step, share },
      stepsLeft: share > 0 ? Math.max(0, step / share - step) : 0,
      meanwhile: () => batches.prepare(),
      isLast: step + this.#lead === (this.#steps ?? this.#init.steps),
      signal,
    }
    const update = replica.update(this.#lastBatch, init).finally(beforeChange)
    // The step waits for other peers and may never end without them, so the queued tasks run at once.
    if (replica.isWaiting) void this.#boundary.drain()
    // An abort is not a failure: the step has changed nothing, and the loop ends.
    const updated = await update.catch((error: unknown) => {
      if (signal.aborted && error === signal.reason) return undefined
      throw error
    })
    if (!updated) {
      batches.restore(position) // a resumed run takes the same batch again
      return undefined
    }
    const { loss, gradientNorm } = updated
    if (!Number.isFinite(loss) || !Number.isFinite(gradientNorm)) {
      throw new MurmurError({
        code: 'VALUES_INVALID',
        message: `The loss of step ${this.#step + 1} is ${loss} (gradient norm ${gradientNorm}): lower the learning rate (now ${this.#init.learningRate})`,
        details: { step: this.#step + 1, loss, gradientNorm },
      })
    }
    this.#learningRate = learningRate
    this.#optimizerAge++
    this.#step++
    return { step: this.#step, loss, learningRate, gradientNorm }
  }

  #trunkRate(): number {
    if (this.#trunkLead === 0) return 1
    if (this.#trunkLead === Infinity) return 0
    const rateAt = (lead: number): number => this.#c.schedule(this.#step + this.#lead + lead, this.#steps)
    return Math.min(1, rateAt(this.#trunkLead) / rateAt(0) || 0)
  }

  leadSchedule(lead: number, steps?: number, scale = 1, trunkLead = 0): void {
    this.#scale = scale
    this.#steps = steps
    this.#lead = lead
    this.#trunkLead = trunkLead
  }

  scaleSteps(scaling: StepScaling): void {
    this.#scaling = scaling
  }

  allocate(length: number): Float32Array<SharedArrayBuffer> {
    return this.#c.arena.floats(length)
  }

  peek(offset: number, length: number, read: (values: Float32Array) => void): Stamp | undefined {
    this.#requireRange(offset, length)
    if (!this.#boundary.isEmpty) return undefined
    const early = this.#early.find(offset, length, this.#step)
    if (!early) return this.steady?.peek(offset, length, read)
    read(early)
    return { step: this.#step }
  }

  async snapshot(offset: number, into: Float32Array<SharedArrayBuffer>, signal?: AbortSignal): Promise<Stamp> {
    const copied = this.peek(offset, into.length, values => copyVector(into, values))
    if (copied) return copied
    return await this.#atBoundary(async () => {
      signal?.throwIfAborted()
      await this.#c.replica.read(offset, into)
      return { step: this.#step }
    })
  }

  apply(
    offset: number,
    delta: Float32Array<SharedArrayBuffer>,
    scale: number,
    withSlope = false,
    latest = Infinity,
  ): Promise<Applied> {
    return this.#atBoundary(async () => {
      this.#requireRange(offset, delta.length)
      if (!allFinite(delta) || !Number.isFinite(scale)) {
        throw new MurmurError({ code: 'VALUES_INVALID', message: 'Expected a delta of finite values' })
      }
      if (this.#step > latest) return { step: this.#step, isLate: true }
      const slope = withSlope ? await this.#c.replica.slope?.(offset, delta) : undefined
      await this.#c.replica.add(offset, delta, scale)
      return { step: this.#step, slope: slope && scale * slope, ...this.#tolerance(scale) }
    })
  }

  tryOut(offset: number, delta: Float32Array<SharedArrayBuffer>, scale: number): Promise<Trial | undefined> {
    return this.#atBoundary(async () => {
      this.#requireRange(offset, delta.length)
      const { replica } = this.#c
      // An answer that depends on protected data would reveal something of it.
      const batch = this.description.privacy ? this.#c.validation[0] : this.#lastBatch
      if (!batch || this.stage || this.slice) return undefined // a stage or slice alone has no loss
      const kept = new Float32Array(delta.length)
      await replica.read(offset, kept)
      const before = (await replica.evaluate(batch)).loss
      await replica.add(offset, delta, scale)
      const after = await replica.evaluate(batch).finally(() => this.#putBack(offset, kept))
      return { before, after: after.loss, ...this.#tolerance(scale) }
    })
  }

  readMoments(offset: number, into: Moments): Promise<boolean> {
    return this.#atBoundary(async () => {
      const { moments, replica } = this.#c
      const found = (await moments?.read(offset, into, this.#optimizerAge)) ?? false
      // Only exchanges between partners read the first moment.
      const { length } = into.first
      if (length > 0 && replica.changes !== undefined)
        await this.#early.take(replica, { offset, length, step: this.#step })
      return found
    })
  }

  mixMoments(offset: number, partner: Moments, shares: MomentShares): Promise<void> {
    return this.#atBoundary(() => this.#c.moments?.mix(offset, partner, shares, this.#optimizerAge))
  }

  addMoments(offset: number, delta: Moments): Promise<void> {
    return this.#atBoundary(() => this.#c.moments?.add(offset, delta, this.#optimizerAge))
  }

  #tolerance(scale: number): { tolerance?: number } {
    const { lossTolerance } = this.description
    return lossTolerance ? { tolerance: Math.abs(scale) * lossTolerance } : {}
  }

  /**
   * Restores parameters to the bit by adding the difference twice. The first addition may round, and what it leaves is
   * small enough for an exact difference.
   */
  async #putBack(offset: number, kept: Float32Array): Promise<void> {
    const { replica } = this.#c
    const difference = new Float32Array(kept.length)
    for (let time = 0; time < 2; time++) {
      await replica.read(offset, difference)
      for (let i = 0; i < kept.length; i++) difference[i] = kept[i]! - difference[i]!
      await replica.add(offset, difference, 1)
    }
  }

  evaluate(signal?: AbortSignal, init: EvaluateInit = {}): Promise<Evaluation> {
    const { expert } = this.#c
    const measure = async () => ({ ...(await this.#validation.evaluate(init, signal)), step: this.#step })
    return this.#atBoundary(() => (expert && init.withoutExpert ? expert.leftOut(measure) : measure()))
  }

  score(parameters: Float32Array, { captures }: ScoreInit, signal: AbortSignal): Promise<Evaluation | undefined> {
    return this.#atBoundary(async () => {
      const { replica } = this.#c
      await this.#c.expert?.remember('scored')
      if (!replica.write) return undefined
      const own = captures ? parameters : new Float32Array(parameters.length)
      await replica.read(0, own)
      try {
        if (!captures) await replica.write(parameters)
        return { ...(await this.#validation.evaluate({}, signal)), step: this.#step }
      } finally {
        if (!captures) await replica.write(own)
      }
    })
  }

  save(): Promise<TrainerState> {
    return this.#atBoundary(async () => {
      const { replica } = this.#c
      this.#saved ??= {
        parameters: sharedFloats(this.layout.length),
        optimizer: Object.fromEntries(
          Object.entries(replica.optimizerState).map(([name, { tensors, length }]) => [
            name,
            { tensors: tensors.map(({ name, shape }) => ({ name, shape })), values: sharedFloats(length) },
          ]),
        ),
      }
      await replica.save(this.#saved)
      await this.#c.expert?.remember('saved')
      return { ...this.#saved, step: this.#step, optimizerAge: this.#optimizerAge, batches: this.#batches.save() }
    })
  }

  async restore(state: TrainerState): Promise<void> {
    this.#requireIdle('restore')
    const { parameters, optimizer, optimizerAge } = state
    const isFresh = optimizerAge === 0 && Object.keys(optimizer).length === 0
    this.#requireFitting(state, isFresh ? {} : this.#c.replica.optimizerState)
    await this.#atBoundary(async () => {
      await this.#c.replica.restore(parameters, isFresh ? undefined : optimizer)
      this.#step = state.step
      this.#optimizerAge = optimizerAge
      this.#batches.restore(state.batches)
    })
  }

  async adopt(parameters: Float32Array, step: number): Promise<void> {
    this.#requireIdle('adopt')
    this.#requireFitting({ parameters, optimizer: {} }, {})
    await this.#atBoundary(async () => {
      await this.#c.replica.restore(parameters)
      this.#step = step
      this.#optimizerAge = 0
    })
  }

  train(shards: readonly string[]): Promise<void> {
    return this.#atBoundary(async () => {
      const { replica } = this.#c
      if (!replica.train) {
        const message = `Expected a backend that can train some shards, such as cpu, got ${replica.backend}`
        throw new MurmurError({ code: 'USAGE', message, details: { backend: replica.backend, shards } })
      }
      await replica.train(shards)
      this.#saved = undefined
    })
  }

  takeFeedback(expert: string, into: Float32Array<SharedArrayBuffer>): Promise<void> {
    return this.#atBoundary(async () => await this.#c.replica.feedback?.take(expert, into))
  }

  applyFeedback(expert: string, feedback: Float32Array<SharedArrayBuffer>, weight: number): Promise<void> {
    return this.#atBoundary(async () => {
      const step = { learningRate: weight * this.#learningRate, weightDecay: this.#init.weightDecay }
      await this.#c.replica.feedback?.apply(expert, feedback, step)
    })
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  /** Finishes the current step and all queued tasks before it frees their memory. */
  async #close(): Promise<void> {
    await this.#running?.catch(() => {}) // the caller of `run` gets this error
    await this.#boundary.drain()
    this.#batches.close()
    await this.#c.replica.release()
  }

  #requireFitting({ parameters, optimizer }: ReplicaVectors, state: Replica['optimizerState']): void {
    const [names, found] = [Object.keys(state), Object.keys(optimizer)]
    if (found.toSorted().join() !== names.toSorted().join()) {
      throw invalidState(`the optimizer state [${names.join(', ')}], got [${found.join(', ')}]`)
    }
    requireLength('parameters', parameters, this.layout)
    for (const [name, layout] of Object.entries(state)) requireLength(name, optimizer[name]!.values, layout)
  }

  #requireRange(offset: number, length: number): void {
    if (!Number.isInteger(offset) || offset < 0 || offset + length > this.layout.length) {
      throw new MurmurError({
        code: 'MESSAGE_INVALID',
        message: `Expected a range within ${this.layout.length} parameters, got ${length} from ${offset}`,
      })
    }
  }

  #requireIdle(what: string): void {
    if (this.#running || this.#closing) {
      throw new MurmurError({
        code: 'TRAINER_FAILED',
        message: `Cannot ${what}: the trainer is ${this.#closing ? 'closed' : 'running'}`,
      })
    }
  }

  /** Runs `task` between two steps, or at once when no step computes. */
  #atBoundary<T>(task: () => T | Promise<T>): Promise<T> {
    if (this.#closing) {
      return Promise.reject(new MurmurError({ code: 'TRAINER_FAILED', message: 'The trainer is closed' }))
    }
    const result = this.#boundary.add(() => {
      this.#early.drop()
      return task()
    })
    if (!this.#running || this.#c.replica.isWaiting) void this.#boundary.drain()
    return result
  }
}

function invalidState(problem: string): MurmurError {
  return new MurmurError({ code: 'CHECKPOINT_INVALID', message: `Expected ${problem}` })
}

function requireLength(name: string, values: Float32Array, { length }: ParameterLayout): void {
  if (values.length !== length) throw invalidState(`${length} values of ${name}, got ${values.length}`)
}
