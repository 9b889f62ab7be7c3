// The rules of the table of defaults that concern pipeline stages.
import { type DefaultRule, type Facts, type Stored, when } from './default-rule.ts'
import { withoutEdition } from './editions.ts'
import type { RunSpecification } from './schema.ts'

/**
 * The bounds of the default batch in pipeline stages. Such a fine-tuning has at most two batches under way. These must
 * hold what ordinary links, of 100 Mb/s and 25 ms, carry during a round trip through all stages. Little data gets a
 * smaller batch, so that an epoch has enough steps.
 */
const STAGED_BATCH = { tokensPerStage: 640, leastEpochSteps: 32 }

/** Whether a release up to 0.7.0 began the directory's run in stages. */
const hadFormerStages = (run: RunSpecification, runs: Stored): boolean =>
  withoutEdition(run, runs).some(each => each.stages && each.staleness === undefined)

/** Returns a batch size that fills the pipeline of a new fine-tuning in stages: see `STAGED_BATCH`. */
function batchOfStages(
  run: RunSpecification,
  { tokens, epochSteps, stored = [] }: NonNullable<Facts['size']>,
): number | undefined {
  if (!run.base || !run.stages || hadFormerStages(run, stored)) return undefined
  const filling = Math.ceil((STAGED_BATCH.tokensPerStage * run.stages) / tokens)
  return Math.max(run.batch, Math.min(filling, Math.floor((run.batch * epochSteps) / STAGED_BATCH.leastEpochSteps)))
}

/** Returns a rule that gives new runs in stages a setting. */
function ofNewStages(key: string, value: (run: RunSpecification) => unknown): DefaultRule {
  return {
    stage: 'start',
    key,
    value: (run, { stored = [], trained = [] }) =>
      when(run.stages && !hadFormerStages(run, [...stored, ...trained]), value(run)),
  }
}

/** The rules that follow the size of the founder's data. */
export const STAGE_SIZE_DEFAULTS: readonly DefaultRule[] = [{ stage: 'size', key: 'batch', value: batchOfStages }]

/** The rules for how stages exchange activations. */
export const STAGE_DEFAULTS: readonly DefaultRule[] = [
  ofNewStages('activations', () => 'int6'),
  ofNewStages('staleness', ({ activations }) => (activations === 'float32' ? 0 : 'auto')),
]
