import { random } from '../../core/math/random.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { Arena } from '../../core/vectors/arena.ts'
import { epochSteps, type OpenData } from '../data/open-data.ts'
import { batchesOf } from '../data/routing/routed-batch.ts'
import type { Model } from '../models/model.ts'
import { createSchedule } from '../optim/schedule.ts'
import { noiseWarning } from '../privacy/noise-warning.ts'
import type { Protection } from '../privacy/private-graph.ts'
import type { Replica } from '../replica/replica.ts'
import { ReplicaMoments } from '../replica/replica-moments.ts'
import { labelCheck } from './foreign-labels.ts'
import { LocalTrainer, type LocalTrainerComponents } from './local-trainer.ts'
import type { Trainer, TrainerDescription } from './trainer.ts'
import type { TrainerConfig } from './trainer-config.ts'

/**
 * The nats by which an honest peer may raise a site's loss. A site's loss on its own answers nears zero, where ratios
 * mean nothing: learning another site's answers multiplies it. A model that a Byzantine peer has wrecked is several
 * nats worse.
 */
const EXAMPLE_TOLERANCE = 0.5

export interface AssembleTrainerComponents {
  config: TrainerConfig
  model: Model
  data: OpenData
  replica: Replica
  arena: Arena
  clock: Clock
  /**
   * Returns the position of the next step on the learning-rate schedule, in steps.
   * @default the steps that this trainer has made
   */
  position?: () => number
  /** What makes the replica's gradients private. */
  protection?: Protection | undefined
  plan?: TrainerDescription['memory']
  stage?: LocalTrainerComponents['stage']
  slice?: LocalTrainerComponents['slice']
  expert?: LocalTrainerComponents['expert']
}

/**
 * Builds the step loop over a replica and data that are open already.
 * @param stream distinguishes peers that share a partition
 */
export function assembleTrainer(
  { config, model, data, replica, arena, clock, position, protection, plan, ...parts }: AssembleTrainerComponents,
  stream: string | number,
): Trainer {
  const description = data.describe()
  const { experts } = config.own
  const tokensPerStep = stepTokens(config, model, data)
  // A run whose length is the swarm's tokens has the schedule of one peer that trains on all of them.
  const length = stepsOf(config, tokensPerStep)
  const scheduleOf = createSchedule(config.schedule)
  return new LocalTrainer(
    {
      clock,
      replica,
      arena,
      stage: parts.stage,
      slice: parts.slice,
      expert: parts.expert,
      batches: data.train,
      validation: experts ? batchesOf(experts.hosted, data.validation) : data.validation,
      answers: data.answers,
      // Other sites hear of the result, so it must not depend on protected examples.
      checkLabels: labelCheck(protection ? { ...data, examples: undefined } : data),
      schedule: (step, steps = length) => scheduleOf(steps)(position?.() ?? step),
      moments: new ReplicaMoments(replica, config.optimizer),
    },
    {
      description: {
        backend: replica.backend,
        threads: replica.threads,
        data: description.summary,
        dataShare: data.share,
        dataWarnings: data.warnings,
        omissions: data.omissions,
        ...(config.own.redaction && { details: data.details }),
        ...(config.own.data && data.prompt && { prompt: data.prompt }),
        epochSteps: epochSteps(data, meanBatch(config, data)),
        examples: data.examples?.count,
        ...(data.answers && { validationExamples: data.answers.length }),
        skipped: data.skipped,
        ...(data.answers && !config.skipsAnswers && { scoresAnswers: true, hasLongAnswers: data.hasLongAnswers }),
        lossTolerance: data.lengths || config.hasOwnData ? EXAMPLE_TOLERANCE : 0,
        tokensPerStep,
        bytesPerToken: description.kind === 'text' ? description.bytesPerToken : undefined,
        feedback: replica.feedback !== undefined,
        ...(plan && { memory: { summary: plan.summary, warning: plan.warning, deviceBytes: plan.deviceBytes } }),
        privacy: protection?.plan,
        ...(protection && config.model.kind === 'adapter' && { privacyWarning: noiseWarning(protection.plan, length) }),
      },
      steps: length,
      learningRate: config.optimizer.learningRate,
      weightDecay: config.optimizer.weightDecay ?? 0,
      warmup: config.schedule.warmup,
      seed: random(config.seed)
        .fork('steps')
        .fork(stream)
        .integer(2 ** 31),
    },
  )
}

/**
 * Returns the mean number of examples in a step. Private fine-tuning has a large default batch, so a site with fewer
 * examples takes all of them.
 */
export function meanBatch({ batch, model, own }: TrainerConfig, { examples }: OpenData): number {
  return own.privacy && examples && model.kind === 'adapter' ? Math.min(batch, examples.count) : batch
}

/**
 * Returns the tokens in a step. A peer publishes this number, so under differential privacy it is estimated from the
 * validation examples, which the guarantee does not cover.
 */
export function stepTokens(config: TrainerConfig, model: Model, data: OpenData): number {
  const batch = meanBatch(config, data)
  if (!data.lengths) return model.tokens(batch)
  if (!config.own.privacy) return Math.round(batch * data.lengths.mean)
  const sizes = data.validation.flatMap(({ sizes }) => [...sizes!])
  return batch * Math.round(sizes.reduce((sum, size) => sum + size - 1, 0) / sizes.length)
}

/** Returns the run's length in steps. If it is given in tokens, these are the steps of a peer that trains alone. */
export function stepsOf({ steps, tokens = 0 }: TrainerConfig, tokensPerStep: number): number {
  return steps ?? Math.ceil(tokens / tokensPerStep)
}

/**
 * Returns a model's initial parameters. They are the same on every peer of a run: each tensor has its own random
 * stream, independent of the layout.
 */
export function initialParameters(
  model: Pick<Model, 'parameters'>,
  layout: ParameterLayout,
  seed: number,
  arena: Arena,
): Float32Array<SharedArrayBuffer> {
  const parameters = arena.floats(layout.length)
  const stream = random(seed).fork('parameters')
  for (const slot of layout.tensors) {
    const parameter = model.parameters.find(({ name }) => name === slot.name)
    parameter?.initialize(parameters.subarray(slot.offset, slot.offset + slot.length), stream.fork(slot.name))
  }
  return parameters
}
