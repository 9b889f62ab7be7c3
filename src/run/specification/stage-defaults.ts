// The rules of the table of defaults that concern pipeline stages.
import { type DefaultRule, type Facts, when } from './default-rule.ts'
import { stepsOfEpochs } from './epoch-steps.ts'
import { hasFrozenA } from './private-defaults.ts'
import type { RunSpecification } from './schema.ts'
import { stageSettings } from './stage-settings.ts'
import { isUnset } from './unset-keys.ts'

/** The default batch of an unsplit fine-tuning, for which the default rate and length were chosen. */
export const TUNING_BATCH = 4

/**
 * The bounds of the default batch in pipeline stages. Such a fine-tuning has at most two batches under way, which should
 * hold what ordinary links, of 100 Mb/s and 25 ms, carry during a round trip through all stages. But fewer steps learn
 * less from the same data, so the batch grows only while the run keeps `leastSteps`.
 */
export const STAGED_BATCH = { tokensPerStage: 640, leastSteps: 400 }

/** Whether the batch may grow, because the learning rate can follow it. */
const canGrow = (run: RunSpecification): boolean =>
  Boolean(run.base && run.stages) &&
  isUnset(run, 'batch') &&
  isUnset(run, 'optimizer.learningRate') &&
  run.optimizer.kind !== 'sgd' &&
  !hasFrozenA(run.model)

/** Returns the batch size of a new fine-tuning in stages: see `STAGED_BATCH`. */
function batchOfStages(
  run: RunSpecification,
  { tokens, epochs, epochSteps }: NonNullable<Facts['size']>,
): number | undefined {
  if (!run.stages || !canGrow(run)) return undefined
  const filling = Math.ceil((STAGED_BATCH.tokensPerStage * run.stages) / tokens)
  const growth = stepsOfEpochs(epochs, epochSteps) / STAGED_BATCH.leastSteps
  return Math.max(run.batch, Math.min(filling, Math.floor(run.batch * growth)))
}

/** Returns the factor by which the default has grown the batch, or undefined if it has not. */
const growthOf = (run: RunSpecification): number | undefined =>
  when(canGrow(run) && run.batch > TUNING_BATCH, run.batch / TUNING_BATCH)

/**
 * Returns the steps in which a grown batch sees the examples of the unsplit run, if `epochs: auto` cuts that run short.
 * Other lengths count epochs, and so follow the batch by themselves.
 */
function shortenedSteps(
  run: RunSpecification,
  { epochs, epochSteps }: NonNullable<Facts['count']>,
): number | undefined {
  const growth = growthOf(run)
  if (!growth || epochs !== 'auto') return undefined
  const unsplit = stepsOfEpochs(epochs, growth * epochSteps)
  return when(unsplit === stepsOfEpochs(epochs, Infinity), Math.ceil(unsplit / growth))
}

/** The rules that follow the size of the founder's data. */
export const STAGE_SIZE_DEFAULTS: readonly DefaultRule[] = [{ stage: 'size', key: 'batch', value: batchOfStages }]

/** The rules by which length and rate follow a grown batch. */
export const STAGE_COUNT_DEFAULTS: readonly DefaultRule[] = [
  { stage: 'count', key: 'steps', isOpen: () => true, value: shortenedSteps },
  // No larger site would lengthen the unsplit run either.
  {
    stage: 'count',
    key: 'sites',
    isOpen: ({ sites }) => sites !== undefined,
    value(run, facts) {
      const { epochs: _, ...fixed } = run.sites!
      return when(shortenedSteps(run, facts), fixed)
    },
  },
  // Adam's rate grows with the square root of the batch (Malladi et al. 2022, arXiv:2205.10287).
  {
    stage: 'count',
    key: 'optimizer.learningRate',
    value(run) {
      const growth = growthOf(run)
      return growth && Number((run.optimizer.learningRate * Math.sqrt(growth)).toPrecision(2))
    },
  },
]

/** The rules for how stages exchange activations. */
export const STAGE_DEFAULTS: readonly DefaultRule[] = [
  { stage: 'start', key: 'activations', value: run => when(run.stages, stageSettings(run).format) },
  { stage: 'start', key: 'staleness', value: run => when(run.stages, stageSettings(run).staleness) },
]
