import { requireFields } from '../../compute/data/files/survey-files.ts'
import { findTextFiles, type TextFiles, type TextInput } from '../../compute/data/text-input.ts'
import type { OpenedCheckpoint } from '../../peer/checkpoint/open-checkpoint.ts'
import { type SiteData, withReading } from '../../peer/own-data/site-data.ts'
import { checkpointData } from '../../peer/own-data/stored-data.ts'
import type { CommandContext } from '../command.ts'
import type { SettingOptions } from '../setting-options.ts'
import { readingOf } from './reading-option.ts'
import { warnOfTrained } from './trained-examples.ts'

type EvaluationOptions = SiteData & Pick<SettingOptions, 'set'> & { from?: string[] }

const readingIn = ({ set }: EvaluationOptions): TextInput['settings'] => readingOf(['fields', 'system'], set)

/** The files on which `evaluate` measures a checkpoint, and how they are read. @throws MurmurError see `checkpointData` */
export const evaluationData = (checkpoint: OpenedCheckpoint, options: EvaluationOptions): Promise<SiteData> =>
  checkpointData(checkpoint, { ...options, reading: readingIn(options) })

/** Undefined if the user names no files of examples. @throws MurmurError `CORPUS_MISSING`, `DATA_INVALID` */
export async function examplesToEvaluate(
  context: CommandContext,
  checkpoint: OpenedCheckpoint | undefined,
  options: EvaluationOptions,
): Promise<{ found: TextFiles; settings: TextInput['settings'] } | undefined> {
  const given = readingIn(options)
  const paths = options.validation ?? options.data
  const data = checkpoint?.specification.data
  if (!paths || data?.kind === 'images') return undefined
  const own = checkpoint && (await evaluationData(checkpoint, { ...options, data: paths }))
  const settings = data ? withReading(data, own?.reading) : given
  const found = await findTextFiles(
    { paths, directory: process.cwd(), purpose: options.validation ? 'validation' : 'test' },
    { ...settings, paths },
  )
  requireFields(found, given.fields)
  if (found.content !== 'examples') return undefined
  if (checkpoint) await warnOfTrained(context, checkpoint, found.files, settings)
  return { found, settings }
}
