import { requireCombinable } from '../../core/combinations/conflicts.ts'
import { MurmurError } from '../../core/errors.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import {
  type Division,
  layoutModel,
  layoutPath,
  layoutSplitShard,
  splitShardName,
} from '../../core/model/shard-layout.ts'
import type { OpenData, OpenDataInit } from '../data/open-data.ts'
import { type DataConfig, openData } from '../data/registry.ts'
import { makeOwnRouter, makeRouter } from '../data/routing/make-router.ts'
import { type TextConfig, textData } from '../data/text-data.ts'
import { textTokenizer } from '../data/tokenizers/open-tokenizer.ts'
import type { TokenCacheInit } from '../data/tokens/token-cache.ts'
import { vocabularyAlone } from '../data/vocabulary-alone.ts'
import { createBase } from '../models/create-frozen.ts'
import { distilled } from '../models/distilled.ts'
import { locateModule } from '../models/load-module.ts'
import type { Model, SequenceModel } from '../models/model.ts'
import type { ModelFactory } from '../models/model-kind.ts'
import { createModel, expertsOf, mixtureOf } from '../models/registry.ts'
import { cutSlices, type Slice } from '../models/slices.ts'
import { cutStages, type Stage } from '../models/stages.ts'
import type { TrainerConfig } from './trainer-config.ts'

export interface OpenRunInit extends Omit<TokenCacheInit, 'directory'> {
  /** Creates the model. @default the model in the run's specification */
  model?: ModelFactory
}

export interface OpenRun {
  data: OpenData
  model: Model
  /** The layout of the graph's parameters. With sequence-routed experts, it covers the trunk and one expert. */
  layout: ParameterLayout
  /** What this peer computes of a model in stages, and the layouts of all of them. */
  stage?: Stage & { layouts: readonly ParameterLayout[] }
  /** What this peer computes of a model in slices, and the layouts of all of them. */
  slice?: Slice & { layouts: readonly ParameterLayout[] }
}

/**
 * Opens this peer's partition of the run's data and creates the model for it. The caller closes `data.train`.
 * @throws MurmurError `CORPUS_MISSING`, `CORPUS_TOO_SMALL`, `TOKENIZER_INVALID`, `SPECIFICATION_INVALID`,
 *   `MODEL_MISSING`, `MODEL_MISMATCH`, `MODEL_INVALID`
 */
export async function openRun(config: TrainerConfig, { model: factory, ...cache }: OpenRunInit = {}): Promise<OpenRun> {
  const data = config.own.part
    ? await vocabularyAlone(textOf(config), dataInit(config, 0, cache))
    : await openPartition(config, config.own.partition.index, cache)
  try {
    if (data.lengths !== undefined) requireSuitsExamples(config)
    const create = factory ?? createModel(config.model)
    const base = config.own.models?.base && (await createBase(config.own.models.base))
    const initTokens = await initTokensOf(config)
    const created = await create({
      data: data.describe(),
      seed: config.seed,
      file: moduleFile(config),
      base,
      initTokens,
    })
    const model = await taught(created, config)
    if (config.division) return { data, model, ...hostedShard(model, config.division, config) }
    const layout = (config.own.experts ? layoutPath : layoutModel)(model.parameters, config.shards)
    return { data, model, layout }
  } catch (error) {
    data.train.close()
    throw error
  }
}

async function initTokensOf(config: TrainerConfig): Promise<Int32Array | undefined> {
  const { model, own } = config
  if (model.kind !== 'adapter' || model.initText === undefined) return undefined
  return (await textTokenizer(textOf(config).tokenizer, own)).encode(model.initText)
}

/**
 * Refuses models that cannot train on examples. Only the files tell that they hold examples, so the specification could
 * not refuse them.
 */
function requireSuitsExamples({ model, division }: TrainerConfig): void {
  requireCombinable({
    examples: true,
    experts: expertsOf(model) !== undefined,
    mixture: mixtureOf(model) !== undefined,
    denseStages: division?.kind === 'stage' && model.kind !== 'adapter',
    slices: division?.kind === 'slice',
    module: model.kind === 'module',
  })
}

/**
 * Returns the model as it is trained: with a distillation loss, if the run has a teacher.
 * @throws MurmurError `MODEL_MISSING` where the run's teacher was not opened
 */
async function taught(model: Model, { distillation, own }: TrainerConfig): Promise<Model> {
  if (!distillation) return model
  const teacher = own.models?.teacher
  if (teacher) return await distilled(model as SequenceModel, teacher, distillation)
  throw new MurmurError({
    code: 'MODEL_MISSING',
    message: "Expected the run's teacher, which only peers of a run open",
  })
}

/** Cuts a model into stages or slices, and returns the one that this peer computes, with its layout. */
export function hostedShard(
  model: Model,
  { kind, count, blocks }: Division,
  { own, shards }: Pick<TrainerConfig, 'own' | 'shards'>,
): Pick<OpenRun, 'layout' | 'stage' | 'slice'> {
  const index = own.part ?? 0
  const layoutsOf = (parts: readonly Pick<Model, 'parameters'>[]) =>
    parts.map(({ parameters }, i) => layoutSplitShard(parameters, splitShardName(kind, i), shards))
  if (kind === 'stage') {
    const stages = cutStages(model, count, blocks)
    const layouts = layoutsOf(stages)
    return { layout: layouts[index]!, stage: { ...stages[index]!, layouts } }
  }
  const slices = cutSlices(model, count)
  const layouts = layoutsOf(slices)
  return { layout: layouts[index]!, slice: { ...slices[index]!, layouts } }
}

/** Opens one partition of the run's data. */
export async function openPartition(
  config: TrainerConfig,
  index: number,
  cache: Omit<TokenCacheInit, 'directory'> = {},
): Promise<OpenData> {
  return await openData(config.data)(dataInit(config, index, cache))
}

/**
 * Makes the router for the experts of a run from its text on this machine.
 * @throws MurmurError `CORPUS_MISSING`, `CORPUS_TOO_SMALL`, `TOKENIZER_INVALID`; the signal's reason
 */
export async function createRouter(config: TrainerConfig, signal?: AbortSignal): Promise<Uint8Array> {
  return await makeRouter(textOf(config), dataInit(config, 0, { signal }), expertsOf(config.model) ?? 1)
}

/**
 * Returns the run's router, changed so that it knows this machine's whole text as the cluster of one expert.
 * @throws MurmurError the errors of `createRouter`
 */
export async function createOwnRouter(
  config: TrainerConfig,
  own: { router: Uint8Array; expert: number },
  signal?: AbortSignal,
): Promise<Uint8Array> {
  return await makeOwnRouter(textOf(config), dataInit(config, 0, { signal }), own)
}

function textOf({ data }: TrainerConfig): TextConfig {
  const { kind: _, ...text } = data as Extract<DataConfig, { kind?: 'text' }>
  return textData.settings.parse(text)
}

export function dataInit(
  { model, batch, seed, validationBatches, own }: TrainerConfig,
  index: number,
  cache: Omit<TokenCacheInit, 'directory'>,
): OpenDataInit {
  return {
    directory: own.directory,
    paths: own.data,
    validationPaths: own.validation,
    redaction: own.redaction,
    format: own.format,
    files: own.files,
    tokenizer: own.tokenizer,
    tokenizerContent: own.tokenizerContent,
    batchSize: batch,
    context: 'context' in model ? model.context : 0,
    longestContext: longestContextOf(model, own.models?.base),
    partition: { index, count: own.partition.count },
    stream: own.stream,
    seed,
    validationBatches,
    experts: own.experts,
    cache: { ...cache, directory: own.cache },
  }
}

/** Returns the longest context that a base leaves for text beside any soft prompt, or undefined without a base. */
export function longestContextOf(
  model: TrainerConfig['model'],
  base: { settings: object } | undefined,
): number | undefined {
  if (model.kind !== 'adapter' || !base || !('context' in base.settings)) return undefined
  return Number(base.settings.context) - (model.virtualTokens ?? 0)
}

/** Returns the path of the model's file on this machine if the model is a module, and else an empty string. */
function moduleFile({ model, own }: TrainerConfig): string {
  return own.model ?? (model.kind === 'module' ? locateModule(model.module, own.directory) : '')
}
