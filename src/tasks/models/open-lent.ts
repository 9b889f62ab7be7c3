import type { WeightFormat } from '../../compute/decoder/weight-format.ts'
import { requireEngine } from '../../core/distribution.ts'
import { isErrorCode, MurmurError, usage } from '../../core/errors.ts'
import type { BlockRange, LentBlocks } from '../../core/model/lent-blocks.ts'
import type { LendingOffer } from '../../exchange/lending/block-lender.ts'
import { openLentBlocks } from '../../peer/answering/open-lent-blocks.ts'
import { openStageBlocks } from '../../pretrained/blocks/open-stage.ts'
import { layersOf } from '../../pretrained/blocks/staged-model.ts'
import { isDirectory, type OpenedCheckpoint } from '../../run/checkpoint/open-checkpoint.ts'
import { describeBase } from '../../run/model-files/cached-model-path.ts'
import { openHeldStage } from '../../run/model-files/held-stage.ts'
import { cacheModel } from '../../run/model-files/identify-models.ts'
import { ModelCache } from '../../run/model-files/model-cache.ts'
import type { BaseFile } from '../../run/specification/model-file-settings.ts'
import type { TaskContext } from '../context.ts'
import { showFetching } from '../show-progress.ts'
import { modelPath } from './fetch-models.ts'
import { stagedCheckpoint } from './staged-run.ts'

export interface LentOptions {
  backend: 'auto' | 'cpu' | 'pytorch'
  base?: string
  layers?: BlockRange
  parallel: number
  context?: number
  weights?: WeightFormat
  threads?: number
}

export interface Lent {
  offer: LendingOffer
  blocks: LentBlocks & { close(): Promise<void> }
  /** The name of the run's stage that the blocks are. */
  stage?: string | undefined
}

/** Opens what this machine computes for others: a run's pipeline stage, or layers of a pretrained model. */
export async function openLent(context: TaskContext, path: string, options: LentOptions): Promise<Lent> {
  const staged = await stagedCheckpoint(context.output, path)
  return await (staged ? openStage(context, staged, options) : openLayers(context, path, options))
}

async function openLayers(context: TaskContext, path: string, options: LentOptions): Promise<Lent> {
  const { weights = 'int8', parallel: sequences, backend } = options
  if (backend === 'pytorch') throw usage(`Expected a run with \`stages\` for --backend pytorch, got ${path}`)
  if (options.base) throw usage(`Expected a run with \`stages\` for --base, got ${path}`)
  requireEngine('Lending layers of a pretrained model')
  return await openLentBlocks(await modelPath(context, path), { ...options, weights, sequences }, context.signal)
}

async function openStage(command: TaskContext, checkpoint: OpenedCheckpoint, options: LentOptions): Promise<Lent> {
  const { layers, parallel: sequences } = options
  const { base } = checkpoint.specification
  if (base) await obtainBase(command, base, options.base)
  else if (options.base) throw usage('Expected no --base for a run that has none')
  const model = await openHeldStage(checkpoint)
  const { name, range, id, trained } = model.own
  if (model.own === model.stages[0])
    throw usage(
      'This run directory holds stage-0, which borrows the other stages: run `lend` on their hosts, and `generate`, `evaluate` or `serve` here with --borrow',
    )
  if (layers && layersOf(layers) !== layersOf(range))
    throw usage(`Expected no --layers for a run, whose ${name} has the layers ${layersOf(range)}`)
  const { blocks, context } = await showFetching(command, shown =>
    openStageBlocks(model, { ...options, sequences, ...shown }),
  )
  return { blocks, stage: name, offer: { model: id, trained, ...range, width: model.width, sequences, context } }
}

/**
 * Brings a run's base to a machine that lends one of its stages without having trained it. The checkpoint may come from
 * another peer, so its name for the base counts only as a local folder, and only the user's `source` reaches the Hub.
 * @throws MurmurError `MODEL_MISSING`; see `cacheModel`, which refuses a model with another hash than the run's
 */
async function obtainBase(command: TaskContext, base: BaseFile, source: string | undefined): Promise<void> {
  if (source === undefined && (await isAtHand(base))) return
  if (source === undefined && !(await isDirectory(base.file))) {
    const message = `This machine has no blocks of the run's base, ${base.file}: name its Hub model, folder or GGUF file with --base`
    throw new MurmurError({ code: 'MODEL_MISSING', message, details: { file: base.file, sha256: base.sha256 } })
  }
  await showFetching(command, init => cacheModel({ ...base, source: source ?? base.file }, new ModelCache(), init))
}

async function isAtHand(base: BaseFile): Promise<boolean> {
  return await describeBase(base).then(
    () => true,
    (error: unknown) => (isErrorCode(error, 'MODEL_MISSING') ? false : Promise.reject(error)),
  )
}
