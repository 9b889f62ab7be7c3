import type { RandomState } from '../../core/math/random.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import type { SliceHost, StageHost } from '../../core/model/shard-host.ts'
import type { StepScaling } from '../../core/model/step-scaling.ts'
import type { LongVector, PagedVector } from '../../core/vectors/long-vector.ts'
import type { GradientReducer, ParameterHost } from '../../core/vectors/parameters.ts'
import type { FoundPrompt, PromptTraits } from '../data/examples/site-prompt.ts'
import type { Omissions } from '../data/omissions.ts'
import type { DetailCount } from '../data/personal/detail-counts.ts'
import type { Measurement } from '../engine/engine.ts'
import type { PrivacyPlan } from '../privacy/privacy-plan.ts'
import type { ReplicaVectors } from '../replica/replica.ts'
import type { ExpertMoment, ExpertState } from '../replica/site-expert.ts'
import type { ForeignLabels } from './foreign-labels.ts'
import type { SteadyParameters } from './steady-parameters.ts'

/**
 * What a peer needs of any trainer. It can do without the optional members, which a user's own training loop may lack.
 */
export interface PeerTrainer extends ParameterHost, Partial<Scheduling & Evaluating & ExpertTraining> {
  readonly layout: ParameterLayout
  readonly description: TrainerDescription
  /** Fires after the trainer's last step. Present only if the trainer, and not the run, decides how long it trains. */
  readonly finished?: AbortSignal | undefined
  /** The system message of this site's examples. No other peer may get it. */
  readonly systemMessage?: string | undefined
  /** What else this site's examples have in common. No other peer may get it. */
  readonly promptTraits?: PromptTraits | undefined
  /** Called once the trainer holds the parameters to train from, before any wait for a quorum. */
  onJoined?(): void
  /** Sets how steps are scaled for several sites, from the next step on. @default it steps as if it were alone */
  scaleSteps?(scaling: StepScaling): void
  /** The pipeline stage that this peer computes, if the model is cut into stages. */
  readonly stage?: StageHost | undefined
  /** The slice that this peer computes, if the model's layers are cut into slices. */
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
  /**
   * Reads the parameters page by page. Present if they are in another process, and are all of the trainer's state. The
   * peer then never asks for all at once.
   */
  readonly paged?: PagedParameters | undefined
  /** Returns a consistent copy of the state that a restart needs. The arrays are valid until the next `save`. */
  save(): Promise<TrainerState>
  /**
   * Continues from a saved state, which must have the same layout. An optimizer of age 0 may lack its state, which is
   * then zero. Do not call it during `run`.
   */
  restore(state: TrainerState): Promise<void>
  /**
   * Sets parameters that were fetched from the swarm, and the swarm's step, and resets the optimizer. Do not call it
   * during `run`.
   */
  adopt(parameters: Float32Array, step: number): Promise<void>
  /**
   * Called after the parameters were replaced by a model that the optimizer's state does not fit. Present if the
   * trainer can go on after NaN.
   */
  recover?(): Promise<void>
  /**
   * Evaluates other parameters between two steps, and then goes on with its own. Make one call at a time.
   * @returns the evaluation, or undefined if the trainer has no validation data
   */
  score?(parameters: LongVector, init: ScoreInit, signal: AbortSignal): Promise<Evaluation | undefined>
  readonly siteState?: SiteState | undefined
  /**
   * Returns the optimizer's state for another site of an `all-reduce` run, or undefined if there is none. Do not call
   * it during `run`.
   */
  saveOptimizer?(): Promise<Uint8Array | undefined>
  /**
   * Loads a state from another site's `saveOptimizer`. Do not call it during `run`.
   * @throws MurmurError `MESSAGE_INVALID` if the state does not fit
   */
  loadOptimizer?(state: Uint8Array): Promise<void>
}

export interface ScoreInit {
  /** Whether the vector is first filled with the trainer's own parameters. */
  captures: boolean
  /** Whether the trainer has made its last step. @default false */
  isOver?: boolean | undefined
  /** A trainer with `siteState` awaits this before its next step. */
  whileHeld?: (() => Promise<void>) | undefined
}

/**
 * Saves and loads what a user's training loop does not share, such as local tensors. Both methods take effect between
 * two steps, in the order of their calls.
 */
export interface SiteState {
  /** Writes files into this folder, unless it has been removed meanwhile. */
  save(folder: string): Promise<void>
  /** Reads the files of `save` back. It may resolve before they are read, as long as no step comes first. */
  load(folder: string): Promise<void>
}

/**
 * The parameters of a user's training loop, which are read in pages. Unlike a snapshot, `read` accepts NaN, which a
 * joiner's uninitialized memory may hold.
 */
export interface PagedParameters extends PagedVector {
  step: number
  /** Set if the loop makes steps before its first `run`: as soon as the peer has joined, or all along. */
  readonly stepsUnasked?: 'once-joined' | 'already' | undefined
  /**
   * Pauses the loop between two steps, so that all pages are of one step. A running loop may make a few more steps
   * first.
   */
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
   * From the next step on, uses the learning rate that the schedule has for a peer that has made `lead` more steps than
   * this one.
   * @param lead an integer, which is 0 at first
   * @param steps the length of the schedule. @default the configured one
   * @param scale a factor on the learning rate. @default 1
   * @param trunkLead the steps by which the trunk of sequence-routed experts is further ahead; Infinity freezes it.
   * @default 0
   */
  leadSchedule(lead: number, steps?: number, scale?: number, trunkLead?: number): void
}

interface Evaluating {
  /**
   * Returns the mean loss and metrics of the current parameters over the validation batches. The signal is checked
   * before every batch.
   */
  evaluate(signal?: AbortSignal, init?: EvaluateInit): Promise<Evaluation>
}

export interface EvaluateInit {
  /** Where `scoresAnswers` is set: measures up to this many examples, and adds the metric `exactMatch`. @default the validation batches */
  answers?: number | undefined
  /** Whether to leave out the site's pinned expert, and so measure the shared adapter alone. @default false */
  withoutExpert?: boolean | undefined
}

interface ExpertTraining {
  /** Trains these shards alone from the next step on. @throws MurmurError `USAGE` for a backend that trains all */
  train(shards: readonly string[]): Promise<void>
  /**
   * Writes into `into` the orthogonalised sum of a copied expert's gradients since the last call, or zeros for an
   * expert that this peer trains. This and `applyFeedback` do nothing unless `description.feedback` is set.
   */
  takeFeedback(expert: string, into: Float32Array<SharedArrayBuffer>): Promise<void>
  /**
   * Moves an expert that this peer trains against the signs of another peer's `feedback`, which is overwritten.
   * @param weight the length of the move, in steps at the current learning rate
   */
  applyFeedback(expert: string, feedback: Float32Array<SharedArrayBuffer>, weight: number): Promise<void>
}

export const trainsExperts = (trainer: PeerTrainer): trainer is PeerTrainer & ExpertTraining =>
  Boolean(trainer.train && trainer.takeFeedback && trainer.applyFeedback)

/**
 * The built-in step loop, the only writer of a peer's parameters. All other operations run between two steps, in the
 * order of their calls. Only snapshots need not wait, where parameters are `steady`.
 * `local-trainer.ts` implements it in the caller's thread, and `worker-trainer.ts` in a worker.
 */
export interface Trainer extends Omit<PeerTrainer, keyof BuiltIn>, BuiltIn {
  /** Lets another thread copy parameters during a step. Absent where they may change at any time, or are out of reach. */
  readonly steady?: SteadyParameters | undefined
  /**
   * The site's pinned expert, present with `adapter.expert`. It is left out of `PeerTrainer`, through which everything
   * that goes to other peers is read.
   */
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
  /**
   * The fraction of all data in this peer's partition. It is 0 at a later stage of a model, which trains on the text of
   * others.
   */
  dataShare: number
  /** Files and records that were left out, a line each. */
  dataWarnings?: readonly string[] | undefined
  /** What the site's user is asked about before the first step. No other peer may get it. */
  omissions?: Omissions | undefined
  /** The counts of personal details in this site's text. No other peer may get them. */
  details?: readonly DetailCount[] | undefined
  /** What a site's own examples have in common. No other peer may get it. */
  prompt?: FoundPrompt | undefined
  /** The steps in which the trainer sees its data once; 0 if that is unknown. */
  epochSteps?: number
  /** The number of training examples, windows of text or images. @default unknown */
  examples?: number | undefined
  /** The number of held-out examples with answers that the trainer can measure. @default 0 */
  validationExamples?: number | undefined
  /** Whether its validation data has answers, which can match exactly. @default false */
  scoresAnswers?: boolean | undefined
  /** Whether those answers are sentences rather than labels. @default false */
  hasLongAnswers?: boolean | undefined
  /** The number of training records that were too long, or lacked a prompt or an answer. @default 0 */
  skipped?: number | undefined
  /** Steps that a user's own loop is going to make. @default unknown */
  totalSteps?: number | undefined
  /** Whether a user's own loop can leave out its first steps. @default false */
  skipsSteps?: boolean | undefined
  /** Whether a user's own loop can evaluate before `onJoined`. @default false */
  evaluatesFirst?: boolean | undefined
  /** Nats by which honest peers with other data may raise its loss, however low that is. @default 0 */
  lossTolerance?: number
  /** The predicted symbols per step. For examples, this is the mean number of tokens. */
  tokensPerStep: number
  /** Bytes of text for each predicted symbol of the validation set; undefined for data other than text. */
  bytesPerToken?: number
  /** Whether the run has feedback for copied experts, and this backend can compute it. @default false */
  feedback?: boolean
  /** How its gradients protect the data; undefined if they do not. */
  privacy?: PrivacyPlan | undefined
  /** A warning if the privacy noise leaves little to learn. */
  privacyWarning?: string | undefined
  /** How a LoRA base and its activations are held, and the memory that a GPU had free for them. */
  memory?: { summary: string; warning?: string | undefined; deviceBytes?: number | undefined }
}

export interface StepReport {
  /** The number of finished local steps. */
  step: number
  /** Mean loss of the batch, nats per token. */
  loss: number
  /** The tokens of this step. @default `tokensPerStep` of the description */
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
  /** Present if a user's trainer validates without one loss. `loss` is then NaN. */
  lacksLoss?: true | undefined
  /** The number of examples that were measured. @default unknown */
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
