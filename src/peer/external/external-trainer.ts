import type { SiteState, StepReport } from '../../compute/trainer/trainer.ts'
import type { StepScaling } from '../../core/model/step-scaling.ts'
import type { Moments, SparseCall, SumInit } from '../../core/vectors/parameters.ts'
import type { LoopNews, LoopNotes, Reading } from '../member/vitals.ts'

export interface ExternalTensor {
  name: string
  shape: readonly number[]
  /**
   * How the tensor is averaged. A `statistic`, such as a running variance, gets the plain mean, and does not count when
   * partners are judged. A `constant` is not averaged. Once a tensor has a role, no quantization block spans two
   * tensors.
   * @default 'trained'
   */
  role?: 'trained' | 'statistic' | 'constant' | undefined
}

/** A tensor that training does not change. */
interface FixedTensor {
  shape: readonly number[]
  /** At most 64 of its values. They must agree with the run's within 1%, unless the tensor is copied. */
  sample: readonly number[]
  /** Its values in the trainer's own encoding, as base64. With them, joiners copy the run's tensor. */
  data?: string | undefined
}

/** What must be equal at all peers of a run. */
export interface ExternalModel {
  /** The tensors that are averaged. */
  readonly tensors: readonly ExternalTensor[]
  /**
   * Samples of values that are never sent, such as frozen weights. Those that two peers both name must agree within 1%.
   * @default none
   */
  readonly constants?: Readonly<Record<string, readonly number[]>> | undefined
  /** The tensors that training does not change, such as masks and permutations, by name. @default none */
  readonly fixed?: Readonly<Record<string, FixedTensor>> | undefined
  /**
   * Numbers and choices that decide the model's output, such as `config.rope_theta`. Those that two peers both name
   * must be equal.
   * @default none
   */
  readonly settings?: Readonly<Record<string, string | number | boolean | null>> | undefined
  /**
   * Tensors that decide the output and never travel, such as non-persistent buffers, each with a few numbers that stand
   * for its values. Those that two peers both have in one shape must agree within 1%.
   * @default none
   */
  readonly unsaved?: Readonly<Record<string, Omit<FixedTensor, 'data'>>> | undefined
  /** What the model's outputs mean, in order. @default unchecked */
  readonly labels?: readonly string[] | undefined
  /** What the model's inputs mean, in order. @default unchecked */
  readonly features?: readonly string[] | undefined
  /** The vocabulary of the model's tokenizer, in the order of the ids. @default unchecked */
  readonly tokens?: readonly string[] | undefined
  /**
   * A hash of the tokenizer's chat template, in at most 64 characters. One that differs from the run's gives a warning.
   * @default it has none
   */
  readonly chatTemplate?: string | undefined
}

interface ExternalPlan {
  /** The step after which the loop ends. */
  steps?: number | undefined
  examples?: number | undefined
  /**
   * Whether the loop starts at the step that `onReady` names, so that a late joiner can skip steps.
   * @default it makes all steps
   */
  skips?: boolean | undefined
  /**
   * Whether the loop resumes at the step that `onReady` names. Where gradients are summed, that is then the other
   * sites' step.
   * @default false
   */
  resumes?: boolean | undefined
  /** Whether the loop also goes back to an earlier step when `run` gives it a lower `from`. @default as `skips` */
  rewinds?: boolean | undefined
}

export type ExternalStep = Pick<StepReport, 'step' | 'loss'> &
  Partial<StepReport> & {
    /** What the loop measured in this step, for the sites to compare (docs/reference/mistakes.md). @default none */
    readings?: readonly Reading[] | undefined
    /** Whether the loop left out this step's update, as after an overflow. @default false */
    skipped?: boolean | undefined
  }

interface ExternalSteps {
  from: number
  /** The last step to make. May be Infinity. */
  until: number
  /**
   * Replaces the gradient, laid out like the tensors, by the mean of all sites'. Given under `all-reduce`; await it
   * before each update. If the averaging round fails, the gradient is unchanged, or zero in a secure run. A loop with
   * several optimizers or loss scaling names each sum, and leaves out the rest of a step that `isSkipped`.
   */
  averageGradient?: ((gradient: Float32Array, sum?: SumInit) => Promise<void>) | undefined
}

/** What a loop may tell its peer at any time. */
export interface LoopListener {
  note(notes: LoopNotes): void
  /**
   * Gives the result of a validation that the loop has made unasked.
   * @param release given by a loop that makes no step until this is called, so that its model can be kept as the best
   */
  validated(result: ExternalEvaluation & { step: number }, release?: () => void): void
  /**
   * Says that the loop's parameters must not be shared. The peer writes the common model and calls `recover`, or else
   * fails. Under `pairwise`, weights that all sites have reloaded stay.
   */
  discard(cause: 'nan' | 'reload'): void
}

/**
 * A training loop of the user's own, as `external` of `startPeer` or `joinPeer`. Offsets count float32 values in its tensors, laid end to
 * end in their order. `read`, `add` and `write` are called one at a time, also during a step or a pause. Partners wait for them, so a
 * loop may queue a change until its step ends, as long as `read` includes it. Their arrays are valid only until they resolve.
 */
export interface ExternalTrainer extends ExternalModel {
  /** The backend's name as others see it, such as `pytorch cuda`. @default 'external' */
  readonly backend?: string | undefined
  /** The name of the pretrained model under a LoRA adapter. */
  readonly base?: string | undefined
  /** That model's config.json, which must fit the base of a built-in run. It stays at this site. @default unchecked */
  readonly baseConfig?: Readonly<Record<string, unknown>> | null | undefined
  /**
   * The number of parameters of the whole model, frozen ones included. A new run chooses its averaging by it.
   * @default those in `tensors`
   */
  readonly totalParameters?: number | undefined
  /** Given if the loop has trained already: its parameters are then newer than the peer's checkpoint. */
  readonly progress?: { step: number; tokens: number } | undefined
  /** The loop's planned length. If it has `steps`, the loop keeps pace with the other sites (docs/guides/sites.md). */
  readonly plan?: ExternalPlan | undefined
  /**
   * The 16-bit type of each trained tensor that rounds the values written to it, by name.
   * @default `read` returns exactly what was written
   */
  readonly rounded?: Readonly<Record<string, 'bfloat16' | 'float16'>> | undefined
  /** Whether `run` calls `averageGradient`, which `all-reduce` needs. @default false */
  readonly gradients?: boolean | undefined
  /** Copies a bias-corrected moment of the optimizer, with zeros where it has none. Needs `mixMoment`. */
  readMoment?: ((moment: keyof Moments, offset: number, into: Float32Array) => void | Promise<void>) | undefined
  /** Moves a moment of the optimizer `share` of the way to these values. */
  mixMoment?:
    | ((moment: keyof Moments, offset: number, values: Float32Array, share: number) => void | Promise<void>)
    | undefined
  /**
   * Adds a delta to a moment: see `ParameterHost.addMoments`. `readMoment` must include a delta that still waits.
   * @default pairs use `mixMoment`
   */
  addMoment?: ((moment: keyof Moments, offset: number, delta: Float32Array) => void | Promise<void>) | undefined
  /**
   * Sets how to clip, and what Adam's second moment takes, from the next step on. `norms` needs steps that report
   * `gradientNorm`.
   */
  scaleSteps?: ((scaling: StepScaling) => void) | undefined
  /**
   * Takes a call for the arithmetic of `sparse`, which the PyTorch client does on its device at the end of the step.
   * Resolves when the next one may come. @default the peer computes, with `read` and `add`
   */
  queueSparse?: ((call: SparseCall) => Promise<{ answer: Promise<SparseCall> }>) | undefined
  read(offset: number, into: Float32Array): void | Promise<void>
  add(offset: number, delta: Float32Array, scale: number): void | Promise<void>
  write(offset: number, values: Float32Array): void | Promise<void>
  /**
   * Makes the steps after `from` up to `until`, and reports each. Resolves early when the signal fires, or when the loop has finished.
   */
  run(steps: ExternalSteps, onStep: (step: ExternalStep) => void, signal: AbortSignal): Promise<void>
  /** Asks `run` to resolve soon, with the loop at rest between two steps. @default its signal fires when it reports a step */
  pause?(): void
  /**
   * Stops a loop that trains on after the signal of `run` has fired: between two steps, and until the next `run`. Gives
   * up waiting when this signal fires.
   * @returns the loop's last step, if it has made any in that `run`
   * @default the loop rests when `run` resolves
   */
  halt?(signal: AbortSignal): Promise<number | undefined>
  /** Whether the loop begins a step after `onReady`, or with `progress` even sooner, without waiting for `run`. @default false */
  readonly stepsWhenReady?: boolean | undefined
  /**
   * Saves what the loop needs to resume at this step, such as its optimizer. The peer completes its checkpoint afterwards, unless it
   * has just written another model (`isReplaced`). @default the loop saves nothing
   */
  onCheckpoint?: ((step: number, model: { isReplaced: boolean }) => Promise<void>) | undefined
  /**
   * The loop's own state, which is stored beside each saved model, and comes back on a rollback. @default it has none
   */
  readonly siteState?: SiteState | undefined
  /**
   * Returns the validation loss, alone or with metrics for the report. With it, the peer refuses a final mean or a
   * catch-up that is worse than its own parameters.
   */
  evaluate?: ((signal?: AbortSignal) => number | ExternalEvaluation | Promise<number | ExternalEvaluation>) | undefined
  /** Whether `evaluate` may measure the starting model before `onReady`. @default false */
  readonly evaluatesFirst?: boolean | undefined
  /** Called before `onReady` with the `data` of the run's fixed tensors, by name. */
  onFixed?(data: Record<string, string>): void
  /** Called once the parameters are those to train from: the swarm's, a checkpoint's, or still its own. */
  onReady?(
    step: number,
    run?: { averagesGradients: boolean; isSparse?: boolean; isPairwise?: boolean; isSecure?: boolean },
  ): void
  /** Resets the optimizer, after the peer has written another model. @default NaN ends the peer */
  recover?: (() => void | Promise<void>) | undefined
  /** Called when `mixMoment` has replaced all moments by those of a site that has made these steps. @default they are never replaced */
  onMoments?: ((steps: number) => void) | undefined
  /** Called before `onReady`, and whenever the other sites' plans or classes have changed what the loop must do. */
  onNews?(news: LoopNews): void
  /** Called once, before anything else. */
  connect?(peer: LoopListener): void
}

export interface ExternalEvaluation {
  loss: number
  /** The number of validation examples. @default unknown */
  count?: number | undefined
  /** The mean of each metric, by name. `exactMatch` is a share, and has a column of its own in the report. */
  metrics?: Record<string, number> | undefined
}
