import { CachedGenerator } from '../../compute/decoder/cached-generator.ts'
import { defaultContext, type Network, weightBytes } from '../../compute/decoder/network.ts'
import { networkOf } from '../../compute/decoder/network-of.ts'
import { type OpenGeneratorInit, requireContext } from '../../compute/decoder/open-generator.ts'
import type { WeightFormat } from '../../compute/decoder/weight-format.ts'
import { WorkerGenerator } from '../../compute/decoder/worker-generator.ts'
import type { TokenGenerator } from '../../compute/generate/token-generator.ts'
import { firstStageDecoder, PytorchBlocks } from '../../compute/lending/pytorch-blocks.ts'
import { openWorkerBlocks } from '../../compute/lending/worker-blocks.ts'
import { requireEngine } from '../../core/distribution.ts'
import { usage } from '../../core/errors.ts'
import { obtainableMemory } from '../../core/machine/free-memory.ts'
import { requireFreeMemory } from '../../core/machine/require-free-memory.ts'
import type { LentBlocks } from '../../core/model/lent-blocks.ts'
import type { FetchInit } from '../model-progress.ts'
import { merged } from '../streamed-model.ts'
import { loadStage } from '../transformers/load-stage.ts'
import { blockPieces, decoderPieces, type PiecesInit, type ReadModel } from './model-pieces.ts'
import { neededMemory } from './needed-memory.ts'
import type { StagedModel } from './staged-model.ts'

export interface StageInit
  extends Pick<OpenGeneratorInit, 'backend' | 'threads' | 'strict' | 'weights' | 'sequences' | 'context'>,
    FetchInit {
  /** The default of `weights` on the built-in backend. PyTorch chooses by its device. @default 'int8' */
  builtInWeights?: WeightFormat | undefined
}

/** The later stages of a model, which other peers compute. `context` is the longest sequence that all of them take. */
export type LaterStages = LentBlocks & { context: number }

/**
 * Opens a later stage for other peers' sequences, with its adapter and a KV cache.
 * @throws MurmurError `USAGE` if it needs more memory than is free; see `loadStage`
 */
export async function openStageBlocks(
  model: StagedModel,
  init: StageInit,
): Promise<{ blocks: LentBlocks & { close(): Promise<void> }; context: number }> {
  const { context = model.model.context } = init
  requireContext(context, model.model.context)
  const loaded = await loadStage(model, init)
  if (loaded) return { blocks: new PytorchBlocks(loaded.worker), context }
  const { read, sizes } = builtInStage(model, init)
  const blocks = await openWorkerBlocks(blockPieces(read, model.own.range, sizes), init.signal)
  return { blocks, context: sizes.context }
}

/**
 * Opens the first stage as a generator, whose context is at most that of the later stages.
 * @returns the generator, and the format in which the stage's weights are held
 * @throws MurmurError see `openStageBlocks`
 */
export async function openFirstStage(
  model: StagedModel,
  later: LaterStages,
  init: StageInit,
): Promise<{ generator: TokenGenerator; weights: string }> {
  const { sequences = 1, signal } = init
  const loaded = await loadStage(model, init)
  if (loaded) {
    const sizes = { sequences, context: later.context, vocabulary: model.model.vocabulary, width: model.width }
    const decoder = firstStageDecoder(loaded.worker, later, sizes)
    return { generator: new CachedGenerator(decoder, model.tokenizer.vocabulary), weights: loaded.weights }
  }
  const { read, sizes: own } = builtInStage(model, init)
  const sizes = { ...own, context: Math.min(own.context, later.context) }
  const { count: first } = model.own.range
  const lent = { run: later.run.bind(later), range: { first, count: read.network.blocks.length - first } }
  const generator = await WorkerGenerator.openPieces(decoderPieces(read, sizes, lent), sizes.context, signal)
  return { generator, weights: sizes.weights }
}

function builtInStage(model: StagedModel, init: StageInit): { read: ReadModel; sizes: PiecesInit } {
  requireEngine('This backend')
  const { builtInWeights = 'int8', weights = builtInWeights, threads = 1, sequences = 1 } = init
  const network = networkOf(model.settings, model.model.vocabulary)
  if (!network) {
    const remedy = model.hasBase ? 'pass --backend pytorch' : 'leave out --borrow, and collect the stages with --from'
    throw usage(
      `The built-in decoder cannot compute this model's stages, as it needs attention heads whose size is a multiple of 16 (8 without RoPE): ${remedy}`,
    )
  }
  const { first, count } = model.own.range
  const own = { ...network, blocks: network.blocks.slice(first, first + count) }
  const needed = neededMemory(network, weights, { blocks: own.blocks, hasEnds: model.own === model.stages[0] })
  requireFreeMemory(model.path, needed, weights === 'int4' ? '' : ': --weights int4 needs less')
  const { context = fittingContext(own, weights, sequences) } = init
  // Most of what LoRA adds is smaller than a step of 4 bits, and would be rounded away.
  const read = weights === 'int4' ? { described: model.base, lora: model.lora } : { described: merged(model) }
  return { read: { ...read, network }, sizes: { weights, threads, sequences, context } }
}

const fittingContext = (own: Network, weights: WeightFormat, sequences: number): number =>
  defaultContext(own, (obtainableMemory() - weightBytes(own, weights)) / sequences)
