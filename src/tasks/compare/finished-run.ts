import { existsSync } from 'node:fs'
import type { OpenData } from '../../compute/data/open-data.ts'
import { openPartition } from '../../compute/trainer/open-run.ts'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { MurmurError, usage } from '../../core/errors.ts'
import type { RunReport } from '../../core/events/run-report.ts'
import type { AnyModel } from '../../pretrained/streamed-model.ts'
import { deliveredModel } from '../../run/checkpoint/delivered-model.ts'
import { innerDirectoryHint } from '../../run/checkpoint/inner-directory.ts'
import { type OpenedCheckpoint, openCheckpoint } from '../../run/checkpoint/open-checkpoint.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { dataConfig } from '../../run/opening/settle-run.ts'
import { dataChange, dataFingerprint } from '../../run/own-data/data-fingerprint.ts'
import { readDataRecord } from '../../run/own-data/data-record.ts'
import type { SiteData } from '../../run/own-data/site-data.ts'
import { checkpointData } from '../../run/own-data/stored-data.ts'
import { readReport } from '../../run/records/report-files.ts'
import { runId } from '../../run/specification/run-id.ts'
import type { TaskContext } from '../context.ts'
import { commonExamples, type Examples, openExamples } from '../evaluate/evaluate-examples.ts'
import { examplesToEvaluate, heldOutExamples } from '../evaluate/evaluation-data.ts'
import { modelPath } from '../models/fetch-models.ts'
import { showTokenising } from '../show-progress.ts'

export interface FinishedRun {
  /** The run's final checkpoint. */
  run: OpenedCheckpoint
  /** The path of the checkpoint that the run delivers, which may be the one in best/. */
  delivered: string
  report: RunReport
  files: SiteData
  /** The site's data, split as the run split it. Its training set is closed, so it yields no batches. */
  split: OpenData
}

/**
 * Opens a finished joint fine-tuning, with the data that this site gave it.
 * @throws MurmurError `USAGE` for anything else; see `checkpointData`
 */
export async function openFinishedRun(context: TaskContext, path: string): Promise<FinishedRun> {
  const { output, signal } = context
  const refusal = (problem: string): MurmurError =>
    new MurmurError({ code: 'USAGE', message: `${path} ${problem}`, details: { path } })
  if (!existsSync(runPaths(path).specification))
    throw refusal('is not a run directory. Pass the directory that start or join printed')
  const report = await readReport(path)
  if (!report) {
    const inner = innerDirectoryHint(path)
    throw refusal(
      inner
        ? `has no report of its own: ${inner}`
        : 'has not finished: let it end, or repeat its start or join command',
    )
  }
  const run = await openCheckpoint(await modelPath(context, runPaths(path).checkpoints), ({ message }) =>
    output.warn(message),
  )
  const { specification } = run
  if (!specification.base)
    throw refusal('is not a fine-tuning with --base. `murmur report` says how to compare this run with training alone')
  if (report.sites.length < 2)
    throw refusal('trained without other sites: `murmur evaluate --show` compares it with its base')
  const record = await readDataRecord(path, runId(specification))
  if (!record?.data) throw refusal('has no training data of its own: run this at a site that has')
  const files = await checkpointData(run, {})
  const fingerprint = await dataFingerprint(runPaths(path), specification, files, signal)
  if (dataChange(record, { ...files, fingerprint }))
    throw refusal(`trained on other contents of ${record.data.join(', ')}: restore them for a fair comparison`)
  const config = await dataConfig(specification, files)
  const split = await showTokenising(output, onProgress => openPartition(config, 0, { signal, onProgress }))
  split.train.close()
  const { path: file } = await deliveredModel(path, run, message => output.warn(message))
  return { run, delivered: file, report, files, split }
}

/** The most held-out examples that are measured. They are in random order, so the first ones are a fair sample. */
const MOST_HELD_OUT = 1000

interface TestSource {
  run: OpenedCheckpoint
  model: AnyModel
  /** This site's data, as the run split it. */
  split: OpenData
  /** The files of test examples. @default what the run held out */
  data?: string[] | undefined
}

/**
 * Opens the examples on which `murmur compare` scores all its models, without any that this site trained on.
 * @throws MurmurError `USAGE`; see `openExamples`
 */
export async function openTestSet(
  context: TaskContext,
  source: TestSource,
  resources: DisposableStack,
): Promise<Examples & { skipped: number; isText?: true }> {
  const { run, model, split, data } = source
  if (!data && !split.answers) return { ...windowsOf(source), skipped: 0, isText: true }
  const files = await (data ? examplesToEvaluate(run, { data }) : heldOutExamples(context, run))
  if (!files) throw usage('Expected examples with answers in --data, got documents')
  const set = resources.adopt(await openExamples(context, model, files), each => each.close())
  for (const warning of data ? [...files.found.warnings, ...set.warnings] : []) context.output.warn(warning)
  const trained = new Set(split.trainedHashes?.())
  const all = files.hashes?.slice(0, MOST_HELD_OUT) ?? set.notes.hashes!
  const unseen = all.filter(hash => !trained.has(hash))
  if (unseen.length === 0) throw usage('This site trained on all examples in --data: name new ones, or leave it out')
  if (unseen.length < all.length)
    context.output.warn(`Skipped ${all.length - unseen.length} examples that this site trained on`)
  const view = commonExamples([set], unseen).views[0]!
  return { ...view, skipped: all.length - view.sizes.length + (data ? set.skipped : 0) }
}

/** Turns the validation set of a run on documents into examples, one for each window of text. */
function windowsOf({ split, run, model }: TestSource): Examples {
  const { batch } = run.specification
  const windows = split.validation.flatMap(({ inputs }) => {
    const size = inputs!.length / batch
    return Array.from({ length: batch }, (_, row) =>
      [...inputs!.subarray(row * size, (row + 1) * size)].slice(0, model.model.context),
    )
  })
  return {
    sizes: windows.map(({ length }) => length),
    at: index => ({ tokens: windows[index]!, trained: windows[index]!.map((_, i) => i > 0) }),
  }
}

/**
 * Returns a hash that changes with any token of the examples, and with the options. Stored scores hold while it is
 * equal.
 */
export const hashOfTest = (set: Examples, options: object): string =>
  sha256Of(JSON.stringify([options, Array.from(set.sizes, (_, index) => sha256Of(JSON.stringify(set.at(index))))]))
