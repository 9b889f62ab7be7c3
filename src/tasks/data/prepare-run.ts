import { existsSync } from 'node:fs'
import { dirname } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { ANSWER_KEYS } from '../../compute/data/files/read-settings.ts'
import type { Fields } from '../../compute/data/files/record-schema.ts'
import { MurmurError } from '../../core/errors.ts'
import { checkOwnData } from '../../peer/starting/joining/own-files.ts'
import { describePeft, peftBase } from '../../pretrained/huggingface/read-peft.ts'
import { latestDirectory } from '../../run/checkpoint/continued-run.ts'
import { openCheckpoint } from '../../run/checkpoint/open-checkpoint.ts'
import { completeReplacement } from '../../run/checkpoint/replace-run.ts'
import { isInRunDirectory, readRunSpecification, runPaths } from '../../run/checkpoint/run-directory.ts'
import { currentRound, readRound } from '../../run/checkpoint/stored-rounds.ts'
import { changesOf } from '../../run/checkpoint/successor.ts'
import type { RunOrigin } from '../../run/model-files/own-models.ts'
import { identifyContents } from '../../run/opening/identify-files.ts'
import { requestedRun } from '../../run/opening/requested-run.ts'
import { type OwnData, settleRun } from '../../run/opening/settle-run.ts'
import { founderData } from '../../run/own-data/founder-data.ts'
import type { RunHistory } from '../../run/own-data/shared-specification.ts'
import { isAnswer } from '../../run/own-data/site-data.ts'
import { siteData } from '../../run/own-data/stored-data.ts'
import { bringsOwnData, dataFiles } from '../../run/specification/data-files.ts'
import { divisionOf } from '../../run/specification/division.ts'
import { defaultDirectory, loadSpecification } from '../../run/specification/load.ts'
import { locateFiles } from '../../run/specification/locate-files.ts'
import { LENGTHS, type Override } from '../../run/specification/overrides.ts'
import { parseSpecification } from '../../run/specification/parse.ts'
import { withRequest } from '../../run/specification/request.ts'
import { isSettled, type RunSpecification } from '../../run/specification/schema.ts'
import type { TaskContext } from '../context.ts'
import { directoryOfHost } from '../latest-directory.ts'
import { fetchModels, modelPath } from '../models/fetch-models.ts'
import { type ComputeOptions, type RedactionOptions, type RunSettings, redactionOf } from '../options.ts'
import { showTokenising } from '../show-progress.ts'
import { fetchData } from './fetch-data.ts'
import { readingOf } from './reading-option.ts'

/**
 * Does the slow work that comes before a run has an id, with its progress on the terminal: downloads, and counting
 * examples for `epochs`.
 */
export async function prepareRun(
  context: TaskContext,
  given: RunSpecification,
  origin: RunOrigin & { directory: string },
  options: OwnData & RedactionOptions,
): Promise<{ identified: RunSpecification; files: OwnData }> {
  if (given.base) context.output.line('Opening the base and reading the data')
  const located = locateFiles(given, { ...origin, data: options.data }, context.output)
  const { history, ...files } = await ownFiles(context, given, { ...origin, located }, options)
  const fetched = await fetchModels(context, withRequest(given), { ...origin, located })
  if (isSettled(fetched)) return { identified: fetched, files }
  const { signal } = context
  const contents = await identifyContents(fetched, files.tokenizerFolder ?? '.', signal)
  const identified = await showTokenising(context.output, async onProgress => {
    const { isAlone, partition, privacy, runKey, compute } = options
    const founder = { isAlone, partition, privacy, runKey, compute }
    const init = { ...files, ...founder, directory: origin.directory, history, signal, onProgress }
    const { unchanged, changed } = await requestedRun(contents, init)
    // The peer will take the stored run, whose examples need no counting.
    return unchanged ? contents : await settleRun(changed, init)
  })
  return { identified, files }
}

/** Finds the data and the tokenizer that this site trains with: those named now, or else those of its last start. */
async function ownFiles(
  context: TaskContext,
  given: RunSpecification,
  { path = '', directory, located }: RunOrigin & { directory: string; located: RunSpecification },
  options: OwnData & RedactionOptions,
): Promise<OwnData & { isStored: boolean; history: RunHistory }> {
  const home = runPaths(dirname(path))
  const stored = path && isInRunDirectory(path) ? await readRunSpecification(home) : undefined
  // Whether `given` is the run that is stored beside its run.yaml, apart from its place in a series of rounds. The id
  // of such a run must not change.
  const isStored = stored !== undefined && changesOf(stored, given).length === 0
  const local = options.data ?? (await fetchData(context, dataFiles(located)))
  const redaction = await redactionOf(options)
  const named = {
    data: isDeepStrictEqual(local, dataFiles(given)) ? options.data : local,
    validation: options.validation,
    reading: { ...options.reading, ...(redaction && { redaction }) },
  }
  const asked = stored && bringsOwnData(given) ? await siteData(home.root, stored, named) : named
  // `founderData` fills in what was not named from the earlier runs in the directory.
  const { own, history } = await founderData(given, { ...asked, directory, isStored })
  const { data, validation, reading } = own
  const isRemembered = data && !named.data && !isDeepStrictEqual(data, dataFiles(given))
  if (isRemembered) context.output.line(`Reading ${data.join(', ')}, as at the last start of this run`)
  // The records' fields are checked only for a new run.
  const fields = stored ? undefined : fieldsOf(given)
  // A node that hosts a later stage or slice need not have the files of run.yaml.
  if (named.data || (fields && !divisionOf(given))) await checkOwnData(given, { data, validation, reading }, fields)
  // A run directory has its own copy of the tokenizer, whose path is then relative to that directory.
  const hasTokenizer = stored && tokenizerFile(given) === 'tokenizer.json' && existsSync(home.tokenizer)
  const tokenizerFolder = hasTokenizer || tokenizerFile(located) !== tokenizerFile(given) ? home.root : undefined
  return { data, validation, reading, tokenizerFolder, isStored, history }
}

export interface StartOptions
  extends RunSettings,
    RedactionOptions,
    Pick<OwnData, 'isAlone' | 'privacy' | 'partition'>,
    Pick<ComputeOptions, 'memory'>,
    Partial<Record<'directory' | 'model' | 'rule' | 'weights', string>> {
  data?: readonly string[]
  validation?: readonly string[]
  trial?: boolean
}

/** Returns the user's settings, on top of those that a PEFT adapter in --weights implies. */
async function runOverrides(
  context: TaskContext,
  path: string | undefined,
  options: StartOptions,
): Promise<Override[]> {
  const given = [...options.overrides]
  const peft = options.weights && (await describePeft(await modelPath(context, options.weights, { isStart: true })))
  if (!peft) return given
  const hasBase = path !== undefined || given.some(({ key }) => key === 'base' || key === 'base.file')
  const implied = Object.entries({ ...(!hasBase && { base: peftBase(peft) }), adapter: peft.settings })
  const from = `--weights ${options.weights}`
  return [...implied.map(([key, value]) => ({ key, value: JSON.stringify(value), from, isPreset: true })), ...given]
}

/**
 * Builds a run's specification from run.yaml and the flags, and finds this site's files. `start`, `train` and `invite`
 * share it, so that all arrive at the same run id, key and directory.
 */
export async function prepareStart(
  context: TaskContext,
  given: string | undefined,
  options: StartOptions,
  runKey?: string,
): Promise<{
  identified: RunSpecification
  own: OwnData & { directory: string; model?: string; rule?: string; runKey?: string; nextRound: boolean }
}> {
  const settings = await runOverrides(context, given, options)
  // An answer is this site's alone. As an override, it would change the stored run that a command names.
  const answers = settings.filter(({ key }) => key.startsWith('data.') && isAnswer(key.slice('data.'.length)))
  const overrides = settings.filter(each => !answers.includes(each))
  const load = (path: string | undefined): ReturnType<typeof loadSpecification> =>
    loadSpecification(path, {
      overrides,
      data: options.data,
      model: options.model,
      rule: options.rule,
      onDropped: message => context.output.warn(message),
      resumes: {
        directory: options.directory,
        moved: runKey ? directoryOfHost : undefined,
        isPrivate: options.privacy !== undefined,
      },
    })
  // With a run key, one command starts many nodes, which may share a file system: each gets a directory of its own.
  const placed = (usual: string): string => options.directory ?? (runKey ? directoryOfHost(usual) : usual)
  const { nextRound = false } = options
  const name = overrides.findLast(({ key }) => key === 'name')
  const usual = (): string => defaultDirectory(parseSpecification('', { overrides: name ? [name] : [] }).name)
  const path = given ?? (nextRound ? await inheritedSettings(placed(usual()), options) : undefined)
  if (nextRound && path === undefined && !options.namesModel) {
    const message = `${placed(usual())} holds no round whose settings --round next could inherit: check --directory, or give the first round --base, --set or a run.yaml`
    throw new MurmurError({ code: 'USAGE', message })
  }
  const loaded = await load(path)
  // Inherited epochs would lengthen the round beyond what was asked for.
  const { sites } = loaded.specification
  if (sites && path !== given && overrides.some(({ key }) => LENGTHS.includes(key))) {
    const { epochs: _, leastSteps: __, ...fixed } = sites
    loaded.specification = { ...loaded.specification, sites: fixed }
  }
  if (path && path !== given) loaded.specification = await withNamedBase(loaded.specification, path)
  const directory = placed(path === given ? loaded.directory : usual())
  const continued = loaded.specification.base && (await baseOfWeights(options.weights))
  const origin = { path, overrides, directory, continued }
  const { identified, files } = await prepareRun(context, loaded.specification, origin, {
    ...options,
    runKey,
    reading: readingOf(ANSWER_KEYS, answers),
    compute: { memory: options.memory },
  })
  return { identified, own: { ...files, directory, model: loaded.model, rule: loaded.rule, runKey, nextRound } }
}

/** Returns the base model of the checkpoint in --weights, or undefined for anything but a checkpoint. */
async function baseOfWeights(weights: string | undefined): Promise<RunSpecification['base']> {
  // What is wrong with the weights is reported later, when the peer opens them.
  const opened = weights === undefined ? undefined : await openCheckpoint(weights, () => {}).catch(() => undefined)
  return opened?.specification.base
}

/**
 * Clears the hashes with which inherited settings pin their base and its tokenizer, if `--base` names another model.
 * They are then computed anew.
 * @param inherited the path of the run.yaml that the settings come from
 */
async function withNamedBase(run: RunSpecification, inherited: string): Promise<RunSpecification> {
  const { base: before, model: earlier } = (await readRunSpecification(runPaths(dirname(inherited)))) ?? {}
  const { base, model, data } = run
  if (!base || !before || base.file === before.file || model.kind !== 'adapter' || data.kind !== 'text') return run
  const named = { file: base.file, sha256: '' }
  // The inherited context may be longer than this base reads, so it is chosen anew unless a flag has set it.
  const hasSameContext = earlier?.kind === 'adapter' && earlier.context === model.context
  return {
    ...run,
    base: { ...named, bytes: 0 },
    // A number here is the scale of the former base's weights. `true` has it measured anew.
    model: { ...model, ...(model.frozenA && { frozenA: true }), ...(hasSameContext && { context: 0 }) },
    data: tokenizerFile(run) === before.file ? { ...data, tokenizer: { kind: 'file', ...named } } : data,
  }
}

/**
 * Returns the path of the run.yaml that `--round next` inherits: that of an unfinished round which it resumes, or else
 * that of the directory's current model.
 */
async function inheritedSettings(named: string, { trial }: StartOptions): Promise<string | undefined> {
  await completeReplacement(named)
  const directory = await latestDirectory(named)
  const present = await readRound(directory)
  const resumes =
    present?.checkpoint && !present.model && Boolean(present.specification.origin?.trial) === Boolean(trial)
  const source = resumes ? present : ((await currentRound(directory)) ?? present)
  return source && runPaths(source.directory).specification
}

const tokenizerFile = ({ data }: RunSpecification): string | undefined =>
  data.kind === 'text' && data.tokenizer.kind === 'file' ? data.tokenizer.file : undefined

const fieldsOf = ({ data }: RunSpecification): Fields | undefined => (data.kind === 'text' ? data.fields : undefined)
