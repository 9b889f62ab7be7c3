import { requireFields } from '../../compute/data/files/survey-files.ts'
import { findTextFiles, type TextInput } from '../../compute/data/text-input.ts'
import { type SiteData, withReading } from '../../run/own-data/site-data.ts'
import { checkpointData } from '../../run/own-data/stored-data.ts'
import type { Override } from '../../run/specification/overrides.ts'
import type { TaskContext } from '../context.ts'
import { readingOf } from '../data/reading-option.ts'
import { type RunCheckpoint, splitOfRun } from '../data/trained-examples.ts'
import type { ExampleFiles } from './evaluate-examples.ts'

export type EvaluationOptions = SiteData & { set?: Override[]; from?: string[] }

const readingIn = ({ set }: EvaluationOptions): TextInput['settings'] =>
  readingOf(['fields', 'columns', 'system', 'hiddenRows'], set)

/** The files on which `evaluate` measures a checkpoint, and how they are read. @throws MurmurError see `checkpointData` */
export const evaluationData = (checkpoint: RunCheckpoint, options: EvaluationOptions): Promise<SiteData> =>
  checkpointData(checkpoint, { ...options, reading: readingIn(options) })

/**
 * Finds the examples on which to evaluate. Returns undefined if the user names no files of examples. @throws
 * MurmurError `CORPUS_MISSING`, `DATA_INVALID`
 */
export async function examplesToEvaluate(
  checkpoint: RunCheckpoint | undefined,
  options: EvaluationOptions,
): Promise<ExampleFiles | undefined> {
  const given = readingIn(options)
  const paths = options.validation ?? options.data
  const data = checkpoint?.specification.data
  if (!paths || data?.kind === 'images') return undefined
  const own = checkpoint && (await evaluationData(checkpoint, { ...options, data: paths }))
  const settings = data ? withReading(data, own?.reading) : { ...given, trainLabels: true }
  const found = await findTextFiles(
    { paths, directory: process.cwd(), purpose: options.validation ? 'validation' : 'test' },
    { ...settings, paths },
  )
  requireFields(found, given.fields)
  return found.content === 'examples' ? { found, settings } : undefined
}

/** The files with a run's validation examples, and the hashes of those; undefined for other data. @throws MurmurError see `splitOfRun` */
export async function heldOutExamples(
  context: TaskContext,
  checkpoint: RunCheckpoint,
): Promise<(ExampleFiles & { hashes: number[] }) | undefined> {
  const { data } = checkpoint.specification
  const hashes = data.kind === 'text' && (await splitOfRun(context, checkpoint))?.heldHashes?.()
  if (!hashes) return undefined
  const own = await checkpointData(checkpoint, {})
  const settings = withReading(data, own.reading)
  const found = await findTextFiles(
    { paths: own.data!, validationPaths: own.validation, directory: process.cwd() },
    settings,
  )
  return { found: { ...found, files: found.validation ?? found.files }, settings, hashes }
}
