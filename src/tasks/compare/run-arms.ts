import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import type { AnyModel } from '../../pretrained/streamed-model.ts'
import { streamBase } from '../../run/adapters/adapted-model.ts'
import { localStateSources, readHistory } from '../../run/checkpoint/ancestors.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import type { StoredRound } from '../../run/checkpoint/stored-rounds.ts'
import { streamLanguageModel } from '../../run/model/open-language-model.ts'
import { openFirstWeights } from '../../run/opening/first-weights.ts'
import { readBaseline } from '../../run/records/report-files.ts'
import { runFeatures } from '../../run/specification/run-features.ts'
import { runId } from '../../run/specification/run-id.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { TaskContext } from '../context.ts'
import { type AnswerOptions, chooseAnswers, measureExamples } from '../evaluate/evaluate-examples.ts'
import { runTimes } from '../facts/run-facts.ts'
import { formatBytes, formatDuration } from '../format.ts'
import { fetchShards } from '../models/fetch-models.ts'
import { type ComputeOptions, computeInit } from '../options.ts'
import { ARMS, type Arm, type ArmComparison } from './arm-comparison.ts'
import { armPath, comparisonIn, openArmRecord, writeArmRecord } from './arm-store.ts'
import { LEAST_PAIRS } from './comparison.ts'
import { hashOfTest, openFinishedRun, openTestSet } from './finished-run.ts'
import { armRecipes, trainArm } from './train-arm.ts'

export interface ArmOptions extends ComputeOptions, Pick<AnswerOptions, 'answers' | 'weights'> {
  data?: string[]
  start?: string
}

/** The size of a parameter in a checkpoint, which holds its value and two optimizer moments. */
const BYTES_PER_PARAMETER = 12

/**
 * Runs `murmur compare`, which scores four models, called arms: the base, one trained at this site alone, the run's
 * result, and that result tuned on this site's data. It trains and measures only what the run directory does not hold
 * yet.
 * @throws MurmurError see `openFinishedRun`, `openTestSet`, `trainArm`
 */
export async function runArms(context: TaskContext, path: string, options: ArmOptions): Promise<ArmComparison> {
  const { output, signal } = context
  const { run, delivered, report, files, split } = await openFinishedRun(context, path)
  const { specification } = run
  const open = (arm: Arm): Promise<AnyModel> =>
    arm === 'base'
      ? streamBase(specification)
      : streamLanguageModel(
          arm === 'together' ? delivered : armPath(path, arm),
          { fetchShards, audience: 'home' },
          ({ message }) => output.warn(message),
          signal,
        )
  using resources = new DisposableStack()
  const model = await open('together')
  const set = await openTestSet(context, { run, model, split, data: options.data }, resources)
  const choice = chooseAnswers(model, set, set.isText ? { answers: 0 } : options)
  if (set.sizes.length < LEAST_PAIRS)
    output.warn(`${set.sizes.length} examples are too few for a verdict: pass more with --data`)
  if (options.start) await openFirstWeights(options.start, specification)
  const record = await openArmRecord(
    path,
    { model: report.model, start: options.start && resolve(options.start) },
    moved => output.line(`Moved an earlier comparison to ${moved}`),
  )
  const test = hashOfTest(set, [choice, options.weights, options.backend === 'pytorch'])
  if (record.test !== test) Object.assign(record, { test, scores: {} })

  const tracksBest = (await readBaseline(path, runId(specification)))?.kept !== undefined
  const recipes = armRecipes(run, split.examples!.count, tracksBest)
  const untrained = (['alone', 'personal'] as const).filter(
    arm => !record.trained.includes(arm) || !existsSync(armPath(path, arm)),
  )
  record.trained = record.trained.filter(arm => existsSync(armPath(path, arm)))
  for (const arm of untrained) delete record.scores[arm]
  const unmeasured = ARMS.filter(arm => !record.scores[arm])
  const times = await runTimes(path, report.model, signal)
  // Scoring an example, or generating its answer, costs about as much as training on it.
  const scoring = (unmeasured.length * (set.sizes.length + choice.samples.length)) / specification.batch
  const steps = untrained.reduce((sum, arm) => sum + recipes[arm].steps, scoring)
  const bytes = untrained.length * specification.checkpoint.keep * BYTES_PER_PARAMETER * run.state.parameters.length
  const tasks = [
    ...untrained.map(arm => `train "${arm}" to step ${recipes[arm].steps}`),
    `score ${unmeasured.length} of 4 models on ${set.sizes.length} examples`,
  ]
  const time = times?.stepMs
    ? `${formatDuration(steps * times.stepMs)} at the run's speed`
    : `the time of ${Math.ceil(steps)} steps`
  if (steps > 0)
    output.line(
      `To do: ${tasks.join(', ')}.\nThat takes about ${time} and ${formatBytes(bytes)} of disk. After Ctrl-C, the same command resumes.`,
    )

  const previous = await previousRound(path, specification)
  const start = record.start ?? previous?.directory
  const aloneStart = record.start ? 'the adapter of --start' : previous && `the model of round ${previous.round}`
  for (const arm of untrained) {
    await writeArmRecord(path, record)
    const weights = arm === 'alone' ? start : delivered
    await trainArm(context, recipes[arm], {
      ...files,
      name: arm,
      directory: armPath(path, arm),
      weights,
      compute: computeInit(options),
    })
    record.trained.push(arm)
  }
  const notes = [...(start ? [] : await startNotes(path, specification, recipes.alone)), privacyNote(path)]
  record.about = {
    site: times?.site ?? 'this site',
    skipped: set.skipped,
    notes,
    aloneStart,
    documents: set.isText,
    hasExpert: runFeatures(specification).siteExperts || undefined,
  }
  await writeArmRecord(path, record)
  for (const arm of unmeasured) {
    output.line(`Evaluating ${arm} ...`)
    record.scores[arm] = await measureExamples(context, arm === 'together' ? model : await open(arm), set, {
      ...options,
      ...choice,
    })
    await writeArmRecord(path, record)
  }
  return comparisonIn(record)!
}

/** Returns the nearest earlier round that the run's model descends from. */
async function previousRound(path: string, specification: RunSpecification): Promise<StoredRound | undefined> {
  const { round = 1 } = specification
  return localStateSources(specification, await readHistory(path)).find(kept => kept.round < round)
}

async function startNotes(path: string, joint: RunSpecification, alone: RunSpecification): Promise<string[]> {
  const [ours, theirs] = await Promise.all([
    readBaseline(armPath(path, 'alone'), runId(alone)),
    readBaseline(path, runId(joint)),
  ])
  return ours?.start === theirs?.start
    ? []
    : ['"alone" began with the base. If the run began with an adapter, name that with --start.']
}

const privacyNote = (path: string): string =>
  existsSync(runPaths(path).privacy)
    ? '"alone" and "personal" were trained without noise: they and their scores are outside the run\'s privacy guarantee.'
    : '"alone" and "personal" were trained at home, outside any privacy guarantee of the run: guard them like your data.'
