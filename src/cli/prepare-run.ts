import { existsSync } from 'node:fs'
import { dirname } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { readsBefore } from '../compute/data/files/reader-version.ts'
import type { Fields } from '../compute/data/files/record-schema.ts'
import { isInRunDirectory, readRunSpecification, runPaths } from '../peer/checkpoint/run-directory.ts'
import { checkOwnData } from '../peer/joining/own-files.ts'
import type { RunOrigin } from '../peer/model-files/own-models.ts'
import { founderData } from '../peer/own-data/founder-data.ts'
import { siteData } from '../peer/own-data/stored-data.ts'
import type { OwnData } from '../peer/progress/settle-run.ts'
import { identifyFiles } from '../peer/setup/identify-files.ts'
import { bringsOwnData, dataFiles } from '../peer/specification/data-files.ts'
import { divisionOf } from '../peer/specification/division.ts'
import { loadSpecification } from '../peer/specification/load.ts'
import { locateFiles } from '../peer/specification/locate-files.ts'
import type { Override } from '../peer/specification/overrides.ts'
import { runId } from '../peer/specification/run-id.ts'
import { isSettled, type RunSpecification } from '../peer/specification/schema.ts'
import { describePeft, peftBase } from '../pretrained/huggingface/read-peft.ts'
import type { CommandContext } from './command.ts'
import { fetchData } from './data/fetch-data.ts'
import { fetchModels, modelPath } from './fetch-models.ts'
import { directoryOfHost, type TrainingOptions } from './peer-options.ts'
import { showTokenising } from './progress/tokenising.ts'
import { readSecret } from './secrets.ts'
import { overridesOf, type SettingOptions } from './setting-options.ts'

/** Does the slow work that comes before a run has an id, with its progress on the terminal: downloads, and counting examples for `epochs`. */
export async function prepareRun(
  context: CommandContext,
  given: RunSpecification,
  origin: RunOrigin & { directory: string },
  options: OwnData,
): Promise<{ identified: RunSpecification; files: OwnData }> {
  const located = locateFiles(given, { ...origin, data: options.data }, context.output)
  const files = await ownFiles(context, given, { ...origin, located }, options)
  const fetched = await fetchModels(context, given, { ...origin, located })
  if (isSettled(fetched)) return { identified: fetched, files }
  const identified = await showTokenising(context.output, onProgress =>
    identifyFiles(fetched, files.tokenizerFolder ?? '.', context.signal, { ...files, onProgress }),
  )
  return { identified, files }
}

async function ownFiles(
  context: CommandContext,
  given: RunSpecification,
  { path = '', directory, located }: RunOrigin & { directory: string; located: RunSpecification },
  options: OwnData,
): Promise<OwnData & { isStored: boolean }> {
  const home = runPaths(dirname(path))
  const stored = path && isInRunDirectory(path) ? await readRunSpecification(home) : undefined
  const { parent, round, ancestors } = given
  const isStored = stored !== undefined && runId({ ...stored, parent, round, ancestors }) === runId(given)
  const local = options.data ?? (await fetchData(context, dataFiles(located)))
  const named = {
    data: isDeepStrictEqual(local, dataFiles(given)) ? options.data : local,
    validation: options.validation,
  }
  const asked = stored && bringsOwnData(given) ? await siteData(home.root, stored, named) : named
  const { data, validation, reading } = (await founderData(given, { ...asked, directory, isStored })).own
  const isRemembered = data && !named.data && !isDeepStrictEqual(data, dataFiles(given))
  if (isRemembered) context.output.line(`Reading ${data.join(', ')}, as at the last start of this run`)
  const fields = stored || readsBefore(3, reading ?? {}) ? undefined : fieldsOf(given)
  // A node that hosts a later stage or slice need not have the files of run.yaml.
  if (named.data || (fields && !divisionOf(given))) await checkOwnData(given, { data, validation, reading }, fields)
  const isKept = stored && tokenizerFile(given) === 'tokenizer.json' && existsSync(home.tokenizer)
  const tokenizerFolder = isKept || tokenizerFile(located) !== tokenizerFile(given) ? home.root : undefined
  return { data, validation, reading, tokenizerFolder, isStored }
}

export type StartOptions = SettingOptions &
  Pick<TrainingOptions, 'directory' | 'data' | 'validation' | 'model' | 'rule' | 'weights' | 'privacy'>

/** The command line's settings, on top of those that a PEFT adapter in --weights implies. */
export async function runOverrides(
  context: CommandContext,
  path: string | undefined,
  options: StartOptions,
): Promise<Override[]> {
  const given = overridesOf(options)
  const peft = options.weights && (await describePeft(await modelPath(context, options.weights)))
  if (!peft) return given
  const hasBase = path !== undefined || given.some(({ key }) => key === 'base' || key === 'base.file')
  const implied = Object.entries({ ...(!hasBase && { base: peftBase(peft) }), adapter: peft.settings })
  const from = `--weights ${options.weights}`
  return [...implied.map(([key, value]) => ({ key, value: JSON.stringify(value), from })), ...given]
}

/** Shared by `start` and `invite`, so that both arrive at the same run id, key and directory. */
export async function prepareStart(
  context: CommandContext,
  path: string | undefined,
  options: StartOptions,
): Promise<{
  identified: RunSpecification
  own: OwnData & { directory: string; model?: string; rule?: string; runKey?: string }
}> {
  const runKey = readSecret('MURMUR_RUN_KEY')
  const overrides = await runOverrides(context, path, options)
  const loaded = await loadSpecification(path, {
    overrides,
    data: options.data,
    model: options.model,
    rule: options.rule,
    resumes: {
      directory: options.directory,
      moved: runKey ? directoryOfHost : undefined,
      isPrivate: options.privacy !== undefined,
    },
  })
  const directory = options.directory ?? (runKey ? directoryOfHost(loaded.directory) : loaded.directory)
  const { identified, files } = await prepareRun(context, loaded.specification, { path, overrides, directory }, options)
  return { identified, own: { ...files, directory, model: loaded.model, rule: loaded.rule, runKey } }
}

const tokenizerFile = ({ data }: RunSpecification): string | undefined =>
  data.kind === 'text' && data.tokenizer.kind === 'file' ? data.tokenizer.file : undefined

const fieldsOf = ({ data }: RunSpecification): Fields | undefined => (data.kind === 'text' ? data.fields : undefined)
