import { type DecoderInit, reservedTokens } from '../compute/decoder/decoder.ts'
import { placeWeights } from '../compute/decoder/file-weights.ts'
import { defaultContext, type Network, weightBytes } from '../compute/decoder/network.ts'
import { networkOf } from '../compute/decoder/network-of.ts'
import { type OpenGeneratorInit, openGenerator, requireContext } from '../compute/decoder/open-generator.ts'
import type { WeightFormat } from '../compute/decoder/weight-format.ts'
import { WorkerGenerator } from '../compute/decoder/worker-generator.ts'
import type { TokenGenerator } from '../compute/generate/token-generator.ts'
import { requireEngine } from '../core/distribution.ts'
import { isErrorCode } from '../core/errors.ts'
import { collectGarbage } from '../core/machine/collect-garbage.ts'
import { freeMemory, obtainableMemory } from '../core/machine/free-memory.ts'
import { requireFreeMemory } from '../core/machine/require-free-memory.ts'
import type { BlockRange, LentBlocks } from '../core/model/lent-blocks.ts'
import type { DivisibleModel, WritingLanguageModel } from './blocks/divisible-model.ts'
import { decoderPieces } from './blocks/model-pieces.ts'
import { convertedMemory, neededMemory, withoutLent } from './blocks/needed-memory.ts'
import { convertedWeights } from './converted-weights.ts'
import { loadModel, REMEDY } from './load-model.ts'
import type { FetchInit } from './model-progress.ts'
import { type AnyModel, isStreamed, loadWhole, merged, type StreamedModel } from './streamed-model.ts'
import { openPytorch } from './transformers/open-pytorch.ts'

/** A model and its generator, which the caller closes. */
export interface GeneratingModel {
  opened: WritingLanguageModel
  generator: TokenGenerator
}

/** Finds other peers to compute some layers. It resolves to undefined if all are to be computed here. */
export type Offload = (
  model: DivisibleModel,
  sizes: { weights: WeightFormat; sequences: number; context: number },
) => Promise<(LentBlocks & { range: BlockRange }) | undefined>

export interface GeneratorInit extends OpenGeneratorInit, FetchInit {
  signal: AbortSignal
  offload?: Offload | undefined
  /** Whether the model's LoRA values are shared, and change before each call of `forget`. @default false */
  isLive?: boolean
}

/**
 * Opens a model for generation. With int8 or int4 weights, one that is still in its files is never in memory as float32.
 * @throws MurmurError `USAGE` if it needs more memory than is free; see `openGenerator` and `convertedWeights`
 */
export async function generatorOf(model: AnyModel, init: GeneratorInit): Promise<TokenGenerator> {
  if (!isStreamed(model)) return await openGenerator(model, init)
  return (await openPytorch(model, init)) ?? (await builtInGenerator(model, init))
}

async function builtInGenerator(model: StreamedModel, init: GeneratorInit): Promise<TokenGenerator> {
  requireEngine('This backend')
  const { backend = 'cpu', threads = 1, sequences = 1, adapters, offload, signal } = init
  const { base, softPrompt } = model
  const network =
    offload || backend === 'auto' || backend === 'cpu' ? networkOf(model.settings, base.vocabulary) : undefined
  if (!network) return await openGenerator(await loadWhole(model), init)

  const weights = init.weights ?? fittingWeights(model, network, init)
  const reserved = reservedTokens({ adapters, softPrompt })
  const room = obtainableMemory() - weightBytes(network, weights)
  const { context = Math.min(defaultContext(network, room / sequences), network.context - reserved) } = init
  requireContext(context, network.context - reserved)
  const sizes = { weights, threads, sequences, context: context + reserved }
  const divisible = { path: base.path, described: merged(model), network, opened: model }
  const lent = await offload?.(divisible, sizes)
  const converted = lent || weights === 'float32' ? undefined : await convertedDecoder(model, network, weights, init)
  if (converted) {
    collectGarbage() // what reading the tokenizer and the checkpoint has left would add to the peak
    const decoder = { ...sizes, ...converted, adapters, softPrompt }
    return await WorkerGenerator.open({ decoder, symbols: model.tokenizer.vocabulary }, signal)
  }
  if (adapters || softPrompt) return await openGenerator(await loadWhole(model), init)
  const blocks = lent ? withoutLent(network, lent.range) : network.blocks
  requireFreeMemory(base.path, neededMemory(network, weights, { blocks, hasEnds: true }), REMEDY)
  return await WorkerGenerator.openPieces(decoderPieces(divisible, sizes, lent), context, signal)
}

/** Chooses int8, or int4 if a 4-bit base would not fit in int8: where it was fine-tuned, it must also generate. */
function fittingWeights(
  { base }: StreamedModel,
  network: Network,
  { offload, onWarning }: GeneratorInit,
): WeightFormat {
  if (offload || base.precision !== 'int4' || convertedMemory(network, 'int8') <= freeMemory()) return 'int8'
  onWarning?.('The model does not fit into free memory in int8, so its weights stay in 4 bits')
  return 'int4'
}

/** Prepares a decoder that reads quantized weights from the cache. Returns undefined if that cannot be written. */
async function convertedDecoder(
  model: StreamedModel,
  network: Network,
  weights: 'int8' | 'int4',
  init: GeneratorInit,
): Promise<DecoderInit | undefined> {
  requireFreeMemory(model.path, convertedMemory(network, weights), REMEDY)
  const bits = weights === 'int8' ? 8 : 4
  // Most of what LoRA adds is smaller than a step of 4 bits, and would be rounded away.
  const lora = bits === 4 || init.isLive ? model.lora : undefined
  const matrices = [...placeWeights(network, bits).matrices.keys()]
  const inFile = new Set([network.embeddings.tokens, ...matrices.flatMap(({ tensors }) => tensors)])
  const { memory } = await loadModel(model.base, ({ name }) => !inFile.has(name))
  try {
    const file = await convertedWeights(lora ? { ...model, lora: undefined } : model, network, bits, init)
    return { network, memory, file, lora }
  } catch (error) {
    if (lora || !isErrorCode(error, 'STORAGE_FAILED')) throw error
    init.onWarning?.(`${error.message}. The weights are converted in memory instead`)
    return undefined
  }
}
