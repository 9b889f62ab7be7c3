import type { Recorded } from '../../core/events/telemetry.ts'
import { createAverager } from '../../exchange/algorithms/registry.ts'
import { trainAlone } from '../../peer/launch.ts'
import type { OpenedCheckpoint } from '../../run/checkpoint/open-checkpoint.ts'
import { undivided } from '../../run/specification/division.ts'
import { stepsOfEpochs } from '../../run/specification/epoch-steps.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { siteSettings } from '../../run/specification/sites.ts'
import type { TaskContext } from '../context.ts'
import { formatDuration, formatLoss } from '../format.ts'

/**
 * The bounds of tuning the personal model: one epoch, but at least `leastSteps` and at most the share `ofRun` of the
 * run, at `rate` times the learning rate. The model then retains what the other sites taught it.
 */
const TUNING = { leastSteps: 10, ofRun: 0.2, rate: 0.3 }

const NEVER = 1_000_000_000

type Recipe = RunSpecification & { steps: number }

/**
 * Derives from a joint run's settings those of the two models that `murmur compare` trains at one site: `alone` from
 * the start, and `personal` from the run's result.
 * @param examples the number of examples that the site trains on
 * @param tracksBest whether the joint run could deliver its best model, in which case training alone gets the same
 * chance
 */
export function armRecipes(
  { specification, state }: OpenedCheckpoint,
  examples: number,
  tracksBest: boolean,
): Record<'alone' | 'personal', Recipe> {
  const { tokens, time, round, parent, ancestors, origin, sites, ...run } = undivided(specification)
  const { index: _, ...base } = run.base!
  const batch = Math.min(run.batch, examples)
  const recipe = (arm: string, steps: number, rate: number): Recipe => ({
    ...run,
    name: `${run.name.slice(0, 190)}-${arm}`,
    base,
    batch,
    steps,
    sites: siteSettings.parse({}),
    averaging: createAverager.settings.parse({}),
    optimizer: { ...run.optimizer, learningRate: rate * run.optimizer.learningRate },
    schedule: { ...run.schedule, warmup: Math.round(run.schedule.warmup * Math.min(1, steps / (run.steps ?? steps))) },
    evaluation:
      run.evaluation.patience || (tracksBest && arm === 'alone') ? run.evaluation : { every: NEVER, batches: 1 },
  })
  // With the steps of a larger site's epochs, a small one would overfit, and that would flatter the joint run.
  const steps = Math.max(
    1,
    Math.min(state.step, sites?.epochs ? stepsOfEpochs(sites.epochs, examples / batch, sites.leastSteps) : Infinity),
  )
  const tuning = Math.max(TUNING.leastSteps, Math.ceil(Math.min(examples / batch, TUNING.ofRun * steps)))
  return { alone: recipe('alone', steps, 1), personal: recipe('personal', Math.min(steps, tuning), TUNING.rate) }
}

/**
 * Trains one of these models. It resumes from its checkpoint, and writes one if it is interrupted.
 * @throws MurmurError see `trainAlone`
 */
export async function trainArm(
  { output, signal }: TaskContext,
  recipe: Recipe,
  init: Omit<Parameters<typeof trainAlone>[1], 'sinks'>,
): Promise<void> {
  const view = await output.taskProgress()
  let left = ''
  const write = (event: Recorded): void => {
    if (event.type === 'progress' && event.millisecondsLeft) left = `, ${formatDuration(event.millisecondsLeft)} left`
    if (event.type === 'step')
      view.show(() => [
        `Training ${init.name}: step ${event.step} of ${recipe.steps}, loss ${formatLoss(event.loss)}${left}`,
      ])
    if (event.type === 'warning' && !['weights-ignored', 'data-skipped', 'personal-details'].includes(event.reason))
      output.warn(event.message)
  }
  // An arm must train on what the run has trained on, so there is nothing to ask.
  const reading = { hiddenRows: 'read' as const, ...init.reading, maxSkipped: 1 }
  await trainAlone(
    recipe,
    { ...init, reading, isStored: true, skipsAnswers: true, sinks: [{ write }] },
    signal,
  ).finally(() => view.stop())
  signal.throwIfAborted()
}
