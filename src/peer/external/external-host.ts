import type {
  Evaluation,
  HeldLoop,
  PagedParameters,
  PeerTrainer,
  ScoreInit,
  StepReport,
  TrainerDescription,
  TrainerState,
} from '../../compute/trainer/trainer.ts'
import { discard } from '../../core/debug-log.ts'
import { MurmurError } from '../../core/errors.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import type { StepScaling } from '../../core/model/step-scaling.ts'
import type { Clock } from '../../core/time/clock.ts'
import { abortable, withDeadline } from '../../core/time/deadline.ts'
import { Semaphore } from '../../core/time/semaphore.ts'
import { createArena } from '../../core/vectors/arena.ts'
import { copyLong, type LongVector, type PagedVector, release } from '../../core/vectors/long-vector.ts'
import {
  type GradientReducer,
  type MomentShares,
  type Moments,
  type SparseCall,
  type Stamp,
  type SumInit,
  sharedFloats,
  type TrainerSpan,
} from '../../core/vectors/parameters.ts'
import { addScaled, allFinite, roughSumOfSquares } from '../../core/vectors/vector.ts'
import { bareState } from '../../run/checkpoint/model-state.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { rulesOf } from '../member/rules.ts'
import type { LoopNews, LoopNotes, Reading } from '../member/vitals.ts'
import { CommonStatistics } from './common-statistics.ts'
import type { ExternalEvaluation, ExternalStep, ExternalTrainer } from './external-trainer.ts'
import { LoopRests } from './loop-rests.ts'
import type { MemoryNeed } from './memory-need.ts'
import { roundingOf } from './rounding.ts'

import { SpanMap } from './span-map.ts'

/**
 * The nats by which a mean may be worse than the loop's own model. The loop's validation data may have nothing in
 * common with its partners' data, so an honest mean can be somewhat worse.
 */
const LOSS_TOLERANCE = 0.5

/**
 * The order in which Adam's moments are changed. A step may fall between the two, and would be huge with a partner's
 * first moment over a faint second one.
 */
const MOMENTS = ['second', 'first'] as const

/** An interrupted loop gets this long to end its step, which is half of the least time for a last checkpoint. */
const HALT_MS = 5000

/**
 * The reasons for replacing the loop's model by the common one. `readmission` is the return of a site that was left out
 * of averaging.
 */
const DISCARDED = {
  nan: 'The model holds NaN or infinity',
  reload: 'The loop loaded other weights',
  readmission: 'This site has trained alone',
}

interface HostComponents {
  trainer: ExternalTrainer
  clock: Clock
  need: MemoryNeed
  /** Whether the run averages gradients. @default false */
  averagesGradients?: boolean
  averaging?: RunSpecification['averaging']
  /** The number of steps between two checkpoints. */
  checkpointEvery?: number
  scratch(length: number): LongVector
}

/**
 * Presents a user's own training loop (`ExternalTrainer`) to the peer as its trainer. It holds no copy of the
 * parameters, and lets no NaN pass in either direction.
 */
export class ExternalHost implements PeerTrainer {
  readonly layout: ParameterLayout
  readonly description: TrainerDescription
  readonly evaluate?: (signal?: AbortSignal) => Promise<Evaluation>
  readonly round: PeerTrainer['round']
  readonly addMoments: PeerTrainer['addMoments']
  readonly workSparse: PeerTrainer['workSparse']
  readonly spans: readonly TrainerSpan[]
  readonly siteState: PeerTrainer['siteState']
  /** What the loop measured in its latest step. */
  readings: readonly Reading[] = []
  readonly notes: LoopNotes = {}
  onNotes: (() => void) | undefined
  /** Takes a validation that the loop has made unasked. A loop that `waits` does so until this resolves. Must not reject. */
  onValidated: ((evaluation: Evaluation, waits: boolean) => Promise<void>) | undefined
  readonly recover?: () => Promise<void>
  /**
   * The model's statistics, such as batch normalization's running means, in runs that hold them equal at all sites by
   * summing them with the gradient. They must be started before the peer.
   */
  readonly statistics: CommonStatistics | undefined
  readonly #isSecure: boolean
  readonly #averaging: HostComponents['averaging']
  readonly paged: PagedParameters
  readonly scratch: HostComponents['scratch']
  readonly #need: MemoryNeed
  readonly #trainer: ExternalTrainer
  readonly #clock: Clock
  readonly #spans: SpanMap
  readonly #arena = createArena()
  /** The gradient in the order of the run's vector, in runs that average gradients. */
  readonly #gradient: Float32Array<SharedArrayBuffer> | undefined
  readonly #turns = new Semaphore(1)
  /** Resolves when the loop has done all calls of `workSparse`. No other model may be written before that. */
  #sparseWork: Promise<unknown> | undefined
  /** Runs evaluations one at a time, since a validation must not see the parameters that `score` has put in. */
  readonly #evaluations = new Semaphore(1)
  readonly #rests = new LoopRests()
  readonly #finished = new AbortController()
  #diverged = new AbortController()
  readonly #checkpointEvery: number | undefined
  /** The state in which its last `run` left the loop, or `replaced` if the peer has written another model since. */
  #loop: 'new' | 'resting' | 'interrupted' | 'replaced' = 'new'
  /** The step after which a loop that hears of the others' plans will end. */
  #lastStep = 0
  #reports = 0
  #previousEnd: number | undefined

  constructor(
    { trainer, clock, scratch, need, averagesGradients, averaging, checkpointEvery }: HostComponents,
    { layout, spans }: { layout: ParameterLayout; spans: readonly TrainerSpan[] },
  ) {
    this.layout = layout
    this.round = roundingOf(trainer, spans)
    this.#trainer = trainer
    this.siteState = trainer.siteState
    this.#clock = clock
    this.#spans = new SpanMap(spans)
    this.spans = spans
    if (trainer.queueSparse) this.workSparse = call => this.#workSparse(call)
    this.scratch = scratch
    this.#need = need
    this.#checkpointEvery = checkpointEvery
    this.#averaging = averaging
    this.#isSecure = averaging !== undefined && rulesOf({ averaging }).isMasked
    if (averaging && rulesOf({ averaging }).needsEqualState)
      this.statistics = new CommonStatistics(layout, {
        read: (offset, into) => this.#spans.read(offset, into, (own, part) => trainer.read(own, part)),
        add: (offset, delta) => this.#spans.write(offset, delta, (own, part) => trainer.add(own, part, 1)),
      })
    if (trainer.addMoment) this.addMoments = (...change) => this.#addMoments(...change)
    if (trainer.recover)
      this.recover = async () => {
        this.#diverged = new AbortController()
        await trainer.recover!()
      }
    this.#gradient = averagesGradients ? this.allocate(layout.length) : undefined
    this.paged = {
      length: layout.length,
      step: trainer.progress?.step ?? 0,
      ...(trainer.stepsWhenReady && { stepsUnasked: trainer.progress ? 'already' : 'once-joined' }),
      hold: () => this.#hold(),
      read: (offset, into) => this.#turns.run(() => this.#read(offset, into)),
      write: async (offset, values) => {
        await this.#rests.end()
        if (this.#loop !== 'new') this.#loop = 'replaced'
        if (offset === 0 && this.#diverged.signal.reason?.details.cause === 'reload') this.#note({ hasReloaded: true })
        this.statistics?.overlap(offset, values, (part, common) => common.set(part))
        return this.#turns.run(async () => {
          if (this.#sparseWork) await this.#sparseWork
          await this.#spans.write(offset, values, (own, part) => trainer.write(own, part))
        })
      },
    }
    const { backend = 'external', plan } = trainer
    const data = { data: 'its own', dataShare: 1, lossTolerance: LOSS_TOLERANCE }
    this.description = {
      backend,
      threads: 1,
      tokensPerStep: 0,
      ...data,
      totalSteps: plan?.steps,
      examples: plan?.examples,
      evaluatesFirst: trainer.evaluatesFirst,
      skipsSteps: plan?.skips || (averagesGradients && plan?.resumes && !trainer.progress),
    }
    trainer.connect?.({
      note: notes => this.#note(notes),
      discard: cause => this.discard(cause),
      validated: (result, release) => {
        const noting = this.onValidated?.(this.#evaluationOf(result, result.step), release !== undefined)
        void Promise.resolve(noting).finally(release)
      },
    })
    if (trainer.evaluate) this.evaluate = signal => this.#evaluations.run(() => this.#evaluate(signal), signal)
  }

  get finished(): AbortSignal {
    return this.#finished.signal
  }

  onJoined(): void {
    this.#need.announce()
    // A late joiner may leave out steps only if its loop goes on from any step that the peer names, even an earlier
    // one.
    const { skips, rewinds } = this.#trainer.plan ?? {}
    if (rewinds === false || !(skips || this.notes.followsSteps)) this.description.skipsSteps = false
    const rules = this.#averaging && rulesOf({ averaging: this.#averaging })
    this.#trainer.onReady?.(this.paged.step, {
      averagesGradients: this.#gradient !== undefined,
      isSparse: rules?.isReplicated ?? false,
      isPairwise: rules?.mixesShards ?? false,
      isSecure: this.#isSecure,
    })
  }

  tell(news: LoopNews): void {
    if (this.#trainer.onNews) this.#lastStep = news.steps ?? 0
    this.#trainer.onNews?.(news)
  }

  /** Ends `run` as NaN does, so that the peer writes the common model. Nothing is read from the loop until then. */
  discard(cause: keyof typeof DISCARDED): void {
    const message = `${DISCARDED[cause]} at step ${this.paged.step}`
    this.#diverged.abort(
      new MurmurError({ code: 'VALUES_INVALID', message, details: cause === 'nan' ? {} : { cause } }),
    )
  }

  async run(
    until: number,
    onStep: (report: StepReport) => void,
    signal: AbortSignal,
    reduce?: GradientReducer,
  ): Promise<void> {
    const over = AbortSignal.any([signal, this.#diverged.signal])
    this.#previousEnd ??= this.#clock.now()
    const averaging = reduce && {
      averageGradient: (own: Float32Array, sum?: SumInit) => this.#average(own, reduce, over, sum),
    }
    let wasPaused: boolean
    do wasPaused = await this.#runToRest({ until, ...averaging }, onStep, over)
    while (wasPaused && this.paged.step < until && !over.aborted)
    this.#diverged.signal.throwIfAborted()
    if (this.paged.step < until && !over.aborted) this.#finished.abort('the loop has finished')
  }

  /**
   * Runs the loop until it rests for a pause or a checkpoint, or ends.
   * @returns whether the loop has stopped because it was asked to, and not because it has finished
   */
  async #runToRest(
    steps: Omit<Parameters<ExternalTrainer['run']>[0], 'from'>,
    onStep: (report: StepReport) => void,
    over: AbortSignal,
  ): Promise<boolean> {
    const [trainer, rests, paused] = [this.#trainer, this.#rests, new AbortController()]
    const pause = (): void => {
      if (!paused.signal.aborted) trainer.pause?.()
      paused.abort('paused')
    }
    const count = (step: ExternalStep): void => {
      onStep(this.#count(step))
      if (rests.isWanted) pause()
      else if (trainer.pause) rests.onWanted = pause
    }
    // A loop in another process hears of a pause some steps late, so it is told of a checkpoint's step beforehand.
    const every = trainer.pause && this.#checkpointEvery
    const checkpoint = every ? every * (Math.floor(this.paged.step / every) + 1) : Infinity
    // It also rests after its last step, so that it does not end unaware that its plan has just been lengthened.
    const last = this.notes.lengthens && this.paged.step < this.#lastStep ? this.#lastStep : Infinity
    const until = Math.min(steps.until, checkpoint, last)
    await rests.run(async () => {
      if (over.aborted) return
      const signal = trainer.pause ? over : AbortSignal.any([over, paused.signal])
      await trainer.run({ ...steps, from: this.paged.step, until }, count, signal)
      this.#loop = over.aborted ? 'interrupted' : 'resting'
    }, over)
    const isResting = paused.signal.aborted || this.paged.step >= until
    if (isResting && !over.aborted) rests.begin()
    return isResting
  }

  async #hold(): Promise<HeldLoop> {
    const release = await this.#rests.hold()
    const [trainer, loop] = [this.#trainer, this.#loop]
    const step = (loop === 'interrupted' ? await this.#halt() : undefined) ?? this.paged.step
    const saveOwnState = async (): Promise<void> => {
      if (loop === 'new') return
      const saving = trainer.onCheckpoint?.(step, { isReplaced: loop === 'replaced' })
      // Only a resting loop is awaited. Any other may be busy for long, and a peer that must stop has little time.
      if (loop === 'resting') await saving
      else saving?.catch(discard("saving the loop's state"))
    }
    return { step, saveOwnState, release }
  }

  /** Stops a loop that trains on after an interruption. Returns its last step, or undefined if that is not known. */
  async #halt(): Promise<number | undefined> {
    let halting: Promise<number | undefined> | undefined
    return await withDeadline(this.#clock, HALT_MS, 'halting the loop', undefined, async signal => {
      halting = this.#trainer.halt?.(signal)
      return await halting
    })
      .catch(() => halting)
      .catch(discard('halting the loop'))
  }

  /**
   * Evaluates `parameters` in the loop between two steps, using only its `read`, `write` and `evaluate`. Exchanges wait
   * meanwhile, as they do for the built-in trainer's validation.
   */
  score(
    parameters: LongVector,
    { captures, whileHeld, isOver }: ScoreInit,
    signal: AbortSignal,
  ): Promise<Evaluation | undefined> {
    const score = async (): Promise<Evaluation | undefined> => {
      if (this.#sparseWork) await abortable(this.#sparseWork, signal)
      const evaluation = this.evaluate && (await this.#evaluateAt(parameters, captures, signal))
      if (whileHeld) await abortable(whileHeld(), signal)
      return evaluation
    }
    const task = () => this.#evaluations.run(() => this.#turns.run(score, signal), signal)
    return isOver ? task() : this.#rests.during(task, signal)
  }

  async #evaluateAt(parameters: LongVector, captures: boolean, signal: AbortSignal): Promise<Evaluation> {
    const loop: PagedVector = {
      length: this.layout.length,
      read: (offset, into) => this.#read(offset, into),
      write: (offset, values) => this.#spans.write(offset, values, (own, part) => this.#trainer.write(own, part)),
    }
    // With `captures`, `parameters` receives the loop's own values, so nothing has to be swapped.
    if (captures) return await copyLong(parameters, loop).then(() => this.#evaluate(signal))
    const own = this.scratch(loop.length)
    try {
      await copyLong(own, loop)
      return await copyLong(loop, parameters)
        .then(() => this.#evaluate(signal))
        .finally(() => copyLong(loop, own))
    } finally {
      release(own)
    }
  }

  async #evaluate(signal: AbortSignal | undefined): Promise<Evaluation> {
    const result = await this.#trainer.evaluate!(signal)
    return this.#evaluationOf(typeof result === 'number' ? { loss: result } : result, this.paged.step)
  }

  #evaluationOf({ loss, count, metrics = {} }: ExternalEvaluation, step: number): Evaluation {
    // A validation that has failed yields no metrics either.
    const lacksLoss = this.notes.lacksLoss && Object.keys(metrics).length > 0
    return { loss, metrics, ...(count !== undefined && { count }), ...(lacksLoss && { lacksLoss }), step, tokens: 0 }
  }

  allocate(length: number): Float32Array<SharedArrayBuffer> {
    this.#need.add(4 * length)
    return this.#arena.floats(length)
  }

  /**
   * Copies a range of the parameters, stamped with the step at the time of the call. The loop does not stop for it, so
   * some values may be a step newer.
   */
  async snapshot(offset: number, into: Float32Array, signal?: AbortSignal): Promise<Stamp> {
    const step = this.paged.step
    await this.#turns.run(async () => {
      await this.#read(offset, into)
      this.#noteDivergence(offset, into)
      this.#diverged.signal.throwIfAborted()
    }, signal)
    return { step }
  }

  async #read(offset: number, into: Float32Array): Promise<void> {
    await this.#spans.read(offset, into, (own, part) => this.#trainer.read(own, part))
    this.statistics?.overlap(offset, into, (part, common) => part.set(common))
  }

  async apply(
    offset: number,
    delta: Float32Array,
    scale: number,
    _withSlope?: boolean,
    latest = Infinity,
  ): Promise<Stamp & { isLate?: boolean }> {
    if (!allFinite(delta) || !Number.isFinite(scale))
      throw new MurmurError({ code: 'VALUES_INVALID', message: 'Expected a delta of finite values' })
    return await this.#turns.run(async () => {
      // The loop does not stop for a delta, so it counts as applied at the step at which it begins to arrive.
      const { step } = this.paged
      if (step > latest) return { step, isLate: true }
      this.statistics?.overlap(offset, delta, (part, common) => addScaled(common, part, scale))
      await this.#spans.write(offset, delta, (own, part) => this.#trainer.add(own, part, scale))
      return { step: Math.min(latest, this.paged.step) }
    })
  }

  async #workSparse(call: SparseCall): Promise<SparseCall> {
    const { answer } = await this.#turns.run(async () => {
      const queued = await this.#trainer.queueSparse!(call)
      this.#sparseWork = Promise.allSettled([this.#sparseWork, queued.answer]).then(() => {})
      return queued
    })
    const answered = await answer
    // The loop may have computed with weights that it has loaded from elsewhere. It has said so by now.
    this.#diverged.signal.throwIfAborted()
    return answered
  }

  async readMoments(offset: number, into: Moments): Promise<boolean> {
    if (!this.#trainer.readMoment) return false
    for (const moment of MOMENTS)
      await this.#turns.run(() =>
        this.#spans.read(offset, into[moment], (own, part) => this.#trainer.readMoment!(moment, own, part)),
      )
    const squares = roughSumOfSquares(into.second)
    return squares > 0 && squares < Infinity && !this.#diverged.signal.aborted
  }

  async mixMoments(offset: number, partner: Moments, shares: MomentShares): Promise<void> {
    for (const moment of MOMENTS.filter(each => shares[each] > 0))
      await this.#turns.run(() =>
        this.#spans.write(offset, partner[moment], (own, part) =>
          this.#trainer.mixMoment?.(moment, own, part, shares[moment]),
        ),
      )
  }

  async #addMoments(offset: number, delta: Moments): Promise<void> {
    for (const moment of MOMENTS)
      await this.#turns.run(() =>
        this.#spans.write(offset, delta[moment], (own, part) => this.#trainer.addMoment!(moment, own, part)),
      )
  }

  scaleSteps(scaling: StepScaling): void {
    this.#trainer.scaleSteps?.(scaling)
  }

  /**
   * Returns both moments in the order of the run's vector, and then the step. All are float32, because sites may differ
   * in sharding and precision.
   */
  async saveOptimizer(): Promise<Uint8Array | undefined> {
    const state = sharedFloats(2 * this.layout.length + 1).fill(this.paged.step, -1)
    return (await this.readMoments(0, this.#momentsIn(state))) ? new Uint8Array(state.buffer) : undefined
  }

  async loadOptimizer(bytes: Uint8Array): Promise<void> {
    if (!this.#trainer.onMoments) return
    const state = sharedFloats(2 * this.layout.length + 1)
    new Uint8Array(state.buffer).set(bytes.subarray(0, state.byteLength))
    const isNegative = state.subarray(this.layout.length).some(value => value < 0)
    if (bytes.length !== state.byteLength || !allFinite(state) || isNegative)
      throw new MurmurError({ code: 'MESSAGE_INVALID', message: "The other site's optimizer does not fit this model" })
    await this.mixMoments(0, this.#momentsIn(state), { first: 1, second: 1 })
    this.#trainer.onMoments(Math.max(1, Math.round(state.at(-1)!)))
  }

  #momentsIn(state: Float32Array<SharedArrayBuffer>): Moments {
    return { first: state.subarray(0, this.layout.length), second: state.subarray(this.layout.length, -1) }
  }

  #note(notes: LoopNotes): void {
    Object.assign(this.notes, notes)
    if (notes.followsSteps) this.description.skipsSteps = true
    this.onNotes?.()
  }

  /** Returns the parameters and the step, without optimizer and data position, which belong to the loop. */
  async save(): Promise<TrainerState> {
    const parameters = new Float32Array(this.layout.length)
    return { ...bareState((await this.snapshot(0, parameters)).step), parameters }
  }

  restore({ parameters, step }: TrainerState): Promise<void> {
    return this.adopt(parameters, step)
  }

  async adopt(parameters: Float32Array, step: number): Promise<void> {
    await this.paged.write(0, parameters)
    this.paged.step = step
  }

  async #average(own: Float32Array, reduce: GradientReducer, signal: AbortSignal, sum?: SumInit): Promise<void> {
    const gradient = this.#gradient!
    // A gradient that has overflowed under loss scaling is void, and counts as zero.
    if (sum?.name?.overflows) own.fill(0)
    await this.#spans.read(0, gradient, (at, part) => part.set(own.subarray(at, at + part.length)))
    await this.statistics?.addTo(gradient)
    this.#noteDivergence(0, gradient, 'The gradient of ')
    // Without a mean, the loop steps on its own gradient. In a secure run it gets zeros instead.
    if (signal.aborted && this.#isSecure) own.fill(0)
    if (signal.aborted) return
    await reduce(gradient, this.paged.step, signal, sum)
    await this.statistics?.takeFrom(gradient)
    await this.#spans.write(0, gradient, (at, part) => own.set(part, at))
  }

  #count(report: ExternalStep): StepReport {
    const now = this.#clock.now()
    const { step, loss, tokens = 0, learningRate = Number.NaN, gradientNorm = Number.NaN } = report
    const { wallMs = now - this.#previousEnd!, stepMs = wallMs } = report
    this.#previousEnd = now
    this.readings = report.readings ?? []
    this.notes.skippedInARow = report.skipped ? (this.notes.skippedInARow ?? 0) + 1 : 0
    this.paged.step = step
    this.description.tokensPerStep += (tokens - this.description.tokensPerStep) / ++this.#reports
    return { step, loss, tokens, learningRate, gradientNorm, stepMs, wallMs }
  }

  #noteDivergence(offset: number, values: Float32Array, of = ''): void {
    if (allFinite(values)) return
    const at = offset + values.findIndex(value => !Number.isFinite(value))
    const tensor = this.layout.tensors.findLast(slot => slot.offset <= at)!.name
    const message = `${of}${tensor} holds NaN or infinity at step ${this.paged.step}`
    this.#diverged.abort(new MurmurError({ code: 'VALUES_INVALID', message, details: { tensor } }))
  }
}
