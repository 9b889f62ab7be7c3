import type { ParameterLayout } from '../../core/layout.ts'
import type { LongVector, PagedVector } from '../../core/long-vector.ts'
import type { GradientReducer, ParameterHost } from '../../core/parameters.ts'
import type { RandomState } from '../../core/random.ts'
import type { SliceHost } from '../../core/slice-host.ts'
import type { StageHost } from '../../core/stage-host.ts'
import type { StepScaling } from '../../core/step-scaling.ts'
import type { FoundPrompt, PromptTraits } from '../data/examples/site-prompt.ts'
import type { DetailCount } from '../data/personal/detail-counts.ts'
import type { Measurement } from '../engine/measurement.ts'
import type { PrivacyPlan } from '../privacy/privacy-plan.ts'
import type { ReplicaVectors } from '../replica/replica.ts'
import type { ExpertMoment, ExpertState } from '../replica/site-expert.ts'
import type { ForeignLabels } from './foreign-labels.ts'
import type { SteadyParameters } from './steady-parameters.ts'

/** What a peer needs of any trainer. It does without the optional parts, which a user's own training loop may lack. */
export interface PeerTrainer extends ParameterHost, Partial<Scheduling & Evaluating & ExpertTraining> {
  readonly layout: ParameterLayout
  readonly description: TrainerDescription
  /** Present if the trainer, and not the run, decides how long it trains: fires after its last step. */
  readonly finished?: AbortSignal | undefined
  /** That of this site's examples. No other peer may get it. */
  readonly systemMessage?: string | undefined
  /** What else those examples have in common. No other peer may get it. */
  readonly promptTraits?: PromptTraits | undefined
  /** Called once it holds the parameters to train from, before any wait for a quorum. */
  onJoined?(): void
  /** Holds from the next step on. @default it steps as if it were alone */
  scaleSteps?(scaling: StepScaling): void
  /** Where the model is cut into stages: the one that this peer computes. */
  readonly stage?: StageHost | undefined
  /** Where its layers are cut into slices: the one that this peer computes. */
  readonly slice?: SliceHost | undefined
  /**
   * Trains until the total of local steps is `until` or the signal fires; resolves at a step boundary.
   * `onStep` is called after every step, in order.
   * @throws MurmurError `USAGE` if `reduceGradient` is given and gradients are in a device's memory
   */
  run(
    until: number,
    onStep: (report: StepReport) => void,
    signal: AbortSignal,
    reduceGradient?: GradientReducer,
  ): Promise<void>
  /** Present if its parameters are in another process, and are all of its state. The peer then never asks for all at once. */
  readonly paged?: PagedParameters | undefined
  /** A consistent copy of the state that a restart needs. The arrays are valid until the next `save`. */
  save(): Promise<TrainerState>
  /**
   * Continues from a saved state, which must have the same layout. An optimizer of age 0 may lack its state, which is
   * then zero. Not while running.
   */
  restore(state: TrainerState): Promise<void>
  /**
   * Sets parameters that were fetched from the swarm, and the swarm's step, and resets the optimizer.
   * Not while running.
   */
  adopt(parameters: Float32Array, step: number): Promise<void>
  /** Called after its parameters were replaced by a model that its optimizer's state does not fit. Present if it can go on after NaN. */
  recover?(): Promise<void>
  /**
   * Evaluates other parameters between two steps, and goes on with its own. One call at a time.
   * @returns undefined if it has no validation data
   */
  score?(parameters: LongVector, init: ScoreInit, signal: AbortSignal): Promise<Evaluation | undefined>
  readonly siteState?: SiteState | undefined
  /** Its optimizer's state for another site of an `all-reduce` run; undefined if it has none. Not while running. */
  saveOptimizer?(): Promise<Uint8Array | undefined>
  /** Not while running. @throws MurmurError `MESSAGE_INVALID` if the state does not fit */
  loadOptimizer?(state: Uint8Array): Promise<void>
}

export interface ScoreInit {
  /** Whether the vector is first filled with the trainer's own parameters. */
  captures: boolean
  /** A trainer with `siteState` awaits this before its next step. */
  whileHeld?: (() => Promise<void>) | undefined
}

/** What a loop keeps to itself, such as local tensors. Both take effect between two steps, in the order of their calls. */
export interface SiteState {
  /** Writes files into this folder, unless it has been removed meanwhile. */
  save(folder: string): Promise<void>
  /** Reads them back. It may resolve sooner, as long as no step comes first. */
  load(folder: string): Promise<void>
}

/** Unlike a snapshot, `read` accepts NaN, which a joiner's uninitialized memory may hold. */
export interface PagedParameters extends PagedVector {
  step: number
  /** Set if the loop makes steps before its first `run`: as soon as the peer has joined, or all along. */
  readonly stepsUnasked?: 'once-joined' | 'already' | undefined
  /** Keeps the loop between two steps, so that all pages are of one step. A running loop may make a few more steps first. */
  hold?(): Promise<HeldLoop>
}

export interface HeldLoop {
  readonly step: number
  /** Has the loop save its optimizer and its position in the data for a checkpoint of this step. */
  saveOwnState(): Promise<void>
  /** Lets the loop go on. Idempotent. */
  release(): void
}

interface Scheduling {
  /**
   * From the next step on, the learning rate is the schedule's for a peer that has made `lead` more steps than this one.
   * @param lead an integer; 0 at first
   * @param steps the length of the schedule. @default the configured one
   * @param scale a factor of the learning rate. @default 1
   * @param trunkLead steps by which the trunk of sequence-routed experts is further ahead; Infinity freezes it. @default 0
   */
  leadSchedule(lead: number, steps?: number, scale?: number, trunkLead?: number): void
}

interface Evaluating {
  /**
   * Mean loss and metrics of the current parameters over the validation batches. The signal is checked before every
   * batch.
   */
  evaluate(signal?: AbortSignal, init?: EvaluateInit): Promise<Evaluation>
}

export interface EvaluateInit {
  /** Where `scoresAnswers` is set: measures up to this many examples, and adds the metric `exactMatch`. @default the validation batches */
  answers?: number | undefined
}

interface ExpertTraining {
  /** Trains these shards alone from the next step on. @throws MurmurError `USAGE` for a backend that trains all */
  train(shards: readonly string[]): Promise<void>
  /**
   * The orthogonalised sum of the gradients of a copied expert since the last call; zeros for an expert that this peer trains. This and
   * `applyFeedback` do nothing unless `description.feedback` is set.
   */
  takeFeedback(expert: string, into: Float32Array<SharedArrayBuffer>): Promise<void>
  /**
   * Moves an expert that this peer trains against the signs of another peer's feedback, which this overwrites.
   * @param weight length of the move, in steps at the current learning rate
   */
  applyFeedback(expert: string, feedback: Float32Array<SharedArrayBuffer>, weight: number): Promise<void>
}

export const trainsExperts = (trainer: PeerTrainer): trainer is PeerTrainer & ExpertTraining =>
  Boolean(trainer.train && trainer.takeFeedback && trainer.applyFeedback)

/**
 * The step loop, the only writer of a peer's parameters. All other operations run between two steps, in the order of
 * their calls, but for snapshots, which need not wait where parameters are `steady`. `local-trainer.ts` implements it in the caller's
 * thread, `worker-trainer.ts` in a worker.
 */
export interface Trainer extends Omit<PeerTrainer, keyof BuiltIn>, BuiltIn {
  /** Lets another thread copy parameters during a step. Absent where they may change at any time, or are out of reach. */
  readonly steady?: SteadyParameters | undefined
  /** Present with `adapter.expert`. It is no part of `PeerTrainer`, through which all that travels is read. */
  readonly expert?: ExpertAccess | undefined
  /** Frees the native sessions and ends the worker. Idempotent. */
  close(): Promise<void>
}

/** The only way to a site's pinned expert. Both calls take effect between two steps. */
export interface ExpertAccess {
  read(moment: ExpertMoment): Promise<ExpertState>
  write(state: ExpertState): Promise<void>
}

type BuiltIn = Scheduling & Evaluating & ExpertTraining

export interface TrainerDescription {
  backend: string
  threads: number
  /** One line that describes the data: files, bytes, partition. */
  data: string
  /** Fraction of all data in this peer's partition. 0 for a peer that trains on the text of others, a later stage of a model. */
  dataShare: number
  /** Files and records that were left out, a line each. */
  dataWarnings?: readonly string[] | undefined
  /** The personal details in its text. No other peer may get these counts. */
  details?: readonly DetailCount[] | undefined
  /** What a site's own examples have in common. No other peer may get it. */
  prompt?: FoundPrompt | undefined
  /** Steps in which it sees its data once; 0 if that is unknown. */
  epochSteps?: number
  /** Training examples, windows of text or images. @default unknown */
  examples?: number | undefined
  /** Held-out examples with answers that it can measure. @default 0 */
  validationExamples?: number | undefined
  /** Whether its validation data has answers, which can match exactly. @default false */
  scoresAnswers?: boolean | undefined
  /** Whether those answers are sentences rather than labels. @default false */
  hasLongAnswers?: boolean | undefined
  /** Training records that were too long, or lacked a prompt or an answer. @default 0 */
  skipped?: number | undefined
  /** Steps that a user's own loop is going to make. @default unknown */
  totalSteps?: number | undefined
  /** Whether that loop can leave out its first steps. @default false */
  skipsSteps?: boolean | undefined
  /** Whether that loop can evaluate before `onJoined`. @default false */
  evaluatesFirst?: boolean | undefined
  /** Nats by which honest peers with other data may raise its loss, however low that is. @default 0 */
  lossTolerance?: number
  /** Predicted symbols per step; of examples, the mean number of tokens. */
  tokensPerStep: number
  /** Bytes of text for each predicted symbol of the validation set; undefined for data other than text. */
  bytesPerToken?: number
  /** Whether the run has feedback for copied experts, and this backend can compute it. @default false */
  feedback?: boolean
  /** How its gradients protect the data; undefined if they do not. */
  privacy?: PrivacyPlan | undefined
  /** Why that protection leaves little to learn. */
  privacyWarning?: string | undefined
  /** How a LoRA base and its activations are held, and the memory that a GPU had free for them. */
  memory?: { summary: string; warning?: string | undefined; deviceBytes?: number | undefined }
}

export interface StepReport {
  /** Local steps finished. */
  step: number
  /** Mean loss of the batch, nats per token. */
  loss: number
  /** Of this step. @default `tokensPerStep` of the description */
  tokens?: number | undefined
  learningRate: number
  /** Euclidean norm of the gradient before clipping. */
  gradientNorm: number
  /** Milliseconds of this step: batch, forward, backward, update. Excludes the time spent in `reduceGradient`, and waiting for other peers. */
  stepMs: number
  /** Milliseconds since the previous step ended, or since `run` was first called. */
  wallMs: number
}

/** Means over the validation batches; the loss is in nats per token. */
export interface Evaluation extends Omit<Measurement, 'best'> {
  /** Present if the model keeps answering with labels that this site never uses. */
  foreignLabels?: ForeignLabels | undefined
  /** Examples that were measured. @default unknown */
  count?: number | undefined
  step: number
  tokens: number
}

export interface TrainerState extends ReplicaVectors {
  step: number
  /** Updates since the optimizer's state was zero. */
  optimizerAge: number
  /** Position of the batch source. */
  batches: RandomState
}
