import { dirname } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { RunOrigin } from '../peer/model-files/own-models.ts'
import { checkOwnData, type OwnData } from '../peer/progress/settle-run.ts'
import { identifyFiles } from '../peer/setup/identify-files.ts'
import { dataFiles } from '../peer/specification/data-files.ts'
import { loadSpecification } from '../peer/specification/load.ts'
import { locateFiles } from '../peer/specification/locate-files.ts'
import { isSettled, type RunSpecification } from '../peer/specification/schema.ts'
import type { CommandContext } from './command.ts'
import { fetchModels } from './fetch-models.ts'
import { directoryOfHost, type TrainingOptions } from './peer-options.ts'
import { showTokenising } from './progress/tokenising.ts'
import { readSecret } from './secrets.ts'
import { overridesOf, type SettingOptions } from './setting-options.ts'

/** Does the slow work that comes before a run has an id, with its progress on the terminal: downloads, and counting examples for `epochs`. */
export async function prepareRun(
  context: CommandContext,
  given: RunSpecification,
  origin: RunOrigin,
  options: OwnData,
): Promise<{ identified: RunSpecification; files: OwnData }> {
  const located = locateFiles(given, { ...origin, data: options.data }, context.output)
  const files = {
    data: isDeepStrictEqual(dataFiles(located), dataFiles(given)) ? options.data : dataFiles(located),
    validation: options.validation,
    tokenizerFolder: tokenizerFile(located) === tokenizerFile(given) ? undefined : dirname(origin.path!),
  }
  await checkOwnData(given, files)
  const fetched = await fetchModels(context, given, { ...origin, located })
  if (isSettled(fetched)) return { identified: fetched, files }
  const identified = await showTokenising(context.output, onProgress =>
    identifyFiles(fetched, files.tokenizerFolder ?? '.', context.signal, { ...files, onProgress }),
  )
  return { identified, files }
}

export type StartOptions = SettingOptions & Pick<TrainingOptions, 'directory' | 'data' | 'validation' | 'model'>

/** Shared by `start` and `invite`, so that both arrive at the same run id, key and directory. */
export async function prepareStart(
  context: CommandContext,
  path: string | undefined,
  options: StartOptions,
): Promise<{ identified: RunSpecification; own: OwnData & { directory: string; model?: string; runKey?: string } }> {
  const runKey = readSecret('MURMUR_RUN_KEY')
  const overrides = overridesOf(options)
  const loaded = await loadSpecification(path, {
    overrides,
    data: options.data,
    model: options.model,
    resumes: { directory: options.directory },
  })
  const directory = options.directory ?? (runKey ? directoryOfHost(loaded.directory) : loaded.directory)
  const { identified, files } = await prepareRun(context, loaded.specification, { path, overrides, directory }, options)
  return { identified, own: { ...files, directory, model: loaded.model, runKey } }
}

const tokenizerFile = ({ data }: RunSpecification): string | undefined =>
  data.kind === 'text' && data.tokenizer.kind === 'file' ? data.tokenizer.file : undefined
