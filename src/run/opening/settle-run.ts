import { formatOfModel } from '../../compute/data/chat/text-format.ts'
import { isFolder } from '../../compute/data/images/find-images.ts'
import { surveyImages } from '../../compute/data/images/survey-images.ts'
import { epochSteps } from '../../compute/data/open-data.ts'
import { shippedText } from '../../compute/data/paths/placeholders.ts'
import { openText } from '../../compute/data/text-data.ts'
import { findTextFiles } from '../../compute/data/text-input.ts'
import type { TokenizerConfig } from '../../compute/data/tokenizers/open-tokenizer.ts'
import type { TokeniseInit } from '../../compute/data/tokens/tokenise.ts'
import { dataInit, openPartition } from '../../compute/trainer/open-run.ts'
import type { TrainerConfig } from '../../compute/trainer/trainer-config.ts'
import { MurmurError } from '../../core/errors.ts'
import { memoryLimit } from '../../core/machine/free-memory.ts'
import { describeGguf } from '../../pretrained/gguf/open-gguf.ts'
import type { DescribedModel } from '../../pretrained/load-model.ts'
import { tuningFormat } from '../../pretrained/tuning-format.ts'
import { weightScale } from '../../pretrained/weight-scale.ts'
import { findTokenizer } from '../model/run-tokenizer.ts'
import { type TrainerMachine, trainerConfig } from '../model/trainer-settings.ts'
import { cachedModelPath, describeBase } from '../model-files/cached-model-path.ts'
import { withReading } from '../own-data/site-data.ts'
import { dataFiles } from '../specification/data-files.ts'
import { divisionOf } from '../specification/division.ts'
import { hasFrozenA } from '../specification/private-defaults.ts'
import { resolveDefaults } from '../specification/resolve-defaults.ts'
import { isSettled, type RunSpecification } from '../specification/schema.ts'
import { isUnset } from '../specification/unset-keys.ts'
import { confirmData } from './confirm-data.ts'
import { contextOfExamples, TUNING_CONTEXT } from './tuning-context.ts'

/** Where the data of the peer that starts a run is. */
export type OwnData = Pick<TrainerMachine, 'data' | 'validation' | 'reading' | 'privacy'> &
  TokeniseInit & {
    tokenizerFolder?: string | undefined
    /** Whether the run exists already, and so retains its rules. */
    isStored?: boolean | undefined
    /** Whether no other peer can join, so that even the built-in text is not shared. */
    isAlone?: boolean | undefined
    /** The partition that the user has named. */
    partition?: number | undefined
    /** Set if other peers start the same run by themselves. */
    runKey?: string | undefined
    compute?: { memory?: number | undefined } | undefined
  }

/**
 * Completes a new run's specification with what depends on the founder's base and data: the classes and size of images,
 * an adapter's context, and `steps` for `epochs`.
 * @param written the specification as its user wrote it, with the hashes of its files
 * @throws MurmurError see `openPartition`, `confirmData`
 */
export async function settleRun(written: RunSpecification, own: OwnData): Promise<RunSpecification> {
  const given = withSites(await withImageFormat(await withScaleOfA(written), own), own)
  if (isSettled(given)) return given
  const config = await dataConfig(given, own)
  const { epochs, ...specification } = { ...given, model: config.model }
  if (epochs === undefined) return specification
  const data = await openPartition(config, 0, { signal: own.signal, onProgress: own.onProgress })
  data.train.close()
  // The trainer's start asks too. Here, nothing has been written yet, and the answer can still change the steps.
  if (!own.isStored) confirmData(data, config.data)
  const tokens = data.lengths?.mean ?? ('context' in config.model ? config.model.context : 1)
  const sized = resolveDefaults(specification, {
    size: { tokens, epochs, epochSteps: epochSteps(data, config.batch) },
  })
  return resolveDefaults(sized, { count: { epochs, epochSteps: epochSteps(data, sized.batch) } })
}

/**
 * Sets the scale of a frozen LoRA matrix A to the size of the base's weights. Bases differ tenfold in that size, and
 * with a matching A one learning rate changes all of them by the same share.
 */
async function withScaleOfA(run: RunSpecification): Promise<RunSpecification> {
  const { model, base } = run
  if (model.kind !== 'adapter' || model.frozenA !== true || !base) return run
  return { ...run, model: { ...model, frozenA: await weightScale(await describeGguf(await cachedModelPath(base))) } }
}

/**
 * Decides whether sites bring their own data, and so train on all of it. They do, unless the run's file names one corpus
 * and cuts it or the model into pieces.
 */
function withSites(given: RunSpecification, own: OwnData): RunSpecification {
  const namesFiles = (own.data ?? dataFiles(given)).some(path => path !== shippedText)
  // Whoever names a partition expects several.
  const isUnshared = (namesFiles || (own.isAlone && own.partition === undefined)) && given.model.kind !== 'external'
  const run = resolveDefaults(given, { data: { hasSites: false, isUnshared: isUnshared && !own.isStored } })
  // One file may start all nodes of a split model. As sites, they would all take the stage or slice that reads data.
  const isForAllNodes = divisionOf(run) !== undefined && !run.base && isUnset(run, 'data.partitions')
  const isCorpus =
    (run.data.partitions > 1 || isForAllNodes) && dataFiles(run).length > 0 && (run.data.kind === 'text' || !own.data)
  const isOwn = run.model.kind === 'external' || (namesFiles && !isCorpus)
  return resolveDefaults(run, { data: { hasSites: isOwn && !own.isStored } })
}

async function withImageFormat(given: RunSpecification, own: OwnData): Promise<RunSpecification> {
  const { data } = given
  if (data.kind !== 'images' || (data.classes && data.size && data.color !== undefined)) return given
  const paths = own.data ?? dataFiles(given)
  const isIdx = paths.length === 2 && !isFolder(paths[0]!, '.')
  if (isIdx) return given
  return { ...given, data: { ...data, ...(await surveyImages(paths, '.', data, own.signal)) } }
}

/**
 * Returns enough of a trainer's configuration to open the run's data, before it has a directory. No weights are read.
 * @param tokenizer the tokenizer as a run directory stores it, for a machine that lacks the whole base
 */
export async function dataConfig(
  specification: RunSpecification,
  own: OwnData,
  tokenizer?: TokenizerConfig,
): Promise<TrainerConfig> {
  const { data, validation, reading, tokenizerFolder = '.' } = own
  const { base, teacher, data: text } = specification
  const source = teacher?.template ? teacher : base
  const described = source && (await describeBase(source))
  const config = trainerConfig({ specification, tokenizer, partition: 0 }, { data, validation, reading, compute: {} })
  const tokenizerContent =
    !tokenizer && text.kind === 'text' && text.tokenizer.kind === 'file'
      ? await findTokenizer(text.tokenizer, { directory: tokenizerFolder }, specification)
      : undefined
  const format = described && (source === base ? await tuningFormat(described) : formatOfModel(described))
  const complete = { ...config, own: { ...config.own, tokenizerContent, format } }
  return { ...complete, model: await withContext(specification, complete, described, own) }
}

async function withContext(
  { model, data: shared, stages, batch }: RunSpecification,
  config: TrainerConfig,
  base: DescribedModel | undefined,
  own: OwnData,
): Promise<RunSpecification['model']> {
  const data = withReading(shared, own.reading)
  if (model.kind !== 'adapter' || model.context > 0 || data.kind !== 'text' || !base) return model
  const { content } = await findTextFiles({ paths: own.data ?? data.paths, directory: process.cwd() }, data)
  const { virtualTokens = 0 } = model
  const longest = Number(base.settings.context)
  const allowed = longest - virtualTokens
  if (allowed <= 0) {
    const message = `Expected \`adapter.virtualTokens\` to be below ${longest}, the base's context, got ${virtualTokens}`
    throw new MurmurError({ code: 'SPECIFICATION_INVALID', message })
  }
  const usual = Math.min(TUNING_CONTEXT[stages && content === 'examples' ? 'stages' : content], allowed)
  // Under privacy no single example may decide a setting. Peers that share a key must agree, whatever their data.
  const isFixed = own.privacy || hasFrozenA(model) || own.runKey !== undefined
  if (content === 'documents' || usual === allowed || isFixed) return { ...model, context: usual }
  const text = await openText(data, dataInit(config, 0, { signal: own.signal, onProgress: own.onProgress }))
  const limits = { allowed, ...sizeOf(base), batch, memory: own.compute?.memory ?? memoryLimit() }
  return { ...model, context: await contextOfExamples(text, usual, limits) }
}

function sizeOf({ settings, outlined }: DescribedModel): { width: number; layers: number } {
  if (!outlined) return { width: Number(settings.width), layers: Number(settings.layers) }
  const { layers } = outlined.outline
  // A block's first linear layer reads the model's width.
  const { shape, inputsAxis } = layers[0]!
  return { width: shape[inputsAxis]!, layers: new Set(layers.map(({ block }) => block)).size }
}
