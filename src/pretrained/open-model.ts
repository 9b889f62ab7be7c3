import { defaultContext, weightBytes } from '../compute/decoder/network.ts'
import { type OpenGeneratorInit, requireContext } from '../compute/decoder/open-generator.ts'
import type { WeightFormat } from '../compute/decoder/weight-format.ts'
import { WorkerGenerator } from '../compute/decoder/worker-generator.ts'
import type { TokenGenerator } from '../compute/generate/token-generator.ts'
import { obtainableMemory } from '../core/free-memory.ts'
import type { BlockRange, LentBlocks } from '../core/lent-blocks.ts'
import { requireFreeMemory } from '../core/require-free-memory.ts'
import {
  type DivisibleModel,
  describeDivisible,
  requireDivisible,
  type WritingLanguageModel,
} from './blocks/divisible-model.ts'
import { decoderParts } from './blocks/model-parts.ts'
import { neededMemory, withoutLent } from './blocks/needed-memory.ts'
import { REMEDY } from './load-model.ts'

/** A model and its generator, which the caller closes. */
export interface GeneratingModel {
  opened: WritingLanguageModel
  generator: TokenGenerator
}

/** Finds other peers to compute some layers; undefined to compute all of them here. */
export type Offload = (
  model: DivisibleModel,
  sizes: { weights: WeightFormat; sequences: number; context: number },
) => Promise<(LentBlocks & { range: BlockRange }) | undefined>

export interface OpenPretrainedInit extends Omit<OpenGeneratorInit, 'adapters'> {
  signal: AbortSignal
  offload?: Offload | undefined
}

/**
 * Opens a GGUF file or a transformers folder a few layers at a time, so that it is never in memory as float32 whole.
 * @returns undefined for other models, and for other backends than the CPU
 * @throws MurmurError `USAGE` if it needs more memory than is free; see `describeDivisible`
 */
export async function openPretrained(path: string, init: OpenPretrainedInit): Promise<GeneratingModel | undefined> {
  const { backend = 'cpu', weights = 'int8', threads = 1, sequences = 1, offload, signal } = init
  if (!offload && backend !== 'auto' && backend !== 'cpu') return undefined
  const model = await (offload ? requireDivisible(path) : describeDivisible(path))
  if (!model) return undefined
  const { network, opened } = model
  const room = obtainableMemory() - weightBytes(network, weights)
  const { context = defaultContext(network, room / sequences) } = init
  requireContext(context, network.context)
  const sizes = { weights, threads, sequences, context }
  const lent = await offload?.(model, sizes)
  const blocks = lent ? withoutLent(network, lent.range) : network.blocks
  requireFreeMemory(path, neededMemory(network, weights, { blocks, hasEnds: true }), REMEDY)
  return { opened, generator: await WorkerGenerator.openParts(decoderParts(model, sizes, lent), context, signal) }
}
