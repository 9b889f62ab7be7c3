import { requireContext } from '../compute/decoder/open-generator.ts'
import type { WeightFormat } from '../compute/decoder/weight-format.ts'
import { WorkerGenerator } from '../compute/decoder/worker-generator.ts'
import type { TokenGenerator } from '../compute/generate/token-generator.ts'
import { freeMemory } from '../core/free-memory.ts'
import { requireFreeMemory } from '../core/require-free-memory.ts'
import {
  type DivisibleModel,
  describeDivisible,
  requireDivisible,
  type WritingLanguageModel,
} from '../pretrained/blocks/divisible-model.ts'
import { decoderParts } from '../pretrained/blocks/model-parts.ts'
import { neededMemory, withoutLent } from '../pretrained/blocks/needed-memory.ts'
import { REMEDY } from '../pretrained/load-model.ts'
import { borrowLayers } from './borrow-layers.ts'
import type { CommandContext } from './command.ts'
import type { WriterOptions } from './writer-options.ts'

export interface Writer {
  opened: WritingLanguageModel
  generator: TokenGenerator
}

/**
 * Opens a GGUF file part by part, which takes a fraction of the memory of opening it whole; some layers may be computed by other peers.
 * @returns undefined for other models, and other backends than the processor
 * @throws MurmurError `USAGE` if it needs more memory than is free; see `borrowLayers`
 */
export async function openDivided(
  context: CommandContext,
  path: string,
  options: WriterOptions,
  room: { sequences?: number | undefined; context?: number | undefined },
  resources: AsyncDisposableStack,
): Promise<Writer | undefined> {
  const { backend, weights = 'int8', threads = 1, borrow } = options
  const isHere = backend === 'auto' || backend === 'cpu'
  const model = borrow ? await requireDivisible(path) : isHere ? await describeDivisible(path) : undefined
  if (!model) return undefined
  const { network, opened } = model
  const init = { weights, threads, sequences: room.sequences ?? 1, context: room.context ?? network.context }
  requireContext(init.context, network.context)
  const isBorrowing = borrow && shouldBorrow(context, model, weights, options)
  const lent = isBorrowing ? await borrowLayers(context, model, borrow, init, resources) : undefined
  const blocks = lent ? withoutLent(network, lent.range) : network.blocks
  requireFreeMemory(path, neededMemory(network, weights, { blocks, hasEnds: true }), REMEDY)
  const generator = await WorkerGenerator.openParts(decoderParts(model, init, lent), init.context, context.signal)
  resources.defer(() => generator.close())
  return { opened, generator }
}

/** Not where the whole model fits: it is faster there. */
function shouldBorrow(
  { output }: CommandContext,
  { network }: DivisibleModel,
  weights: WeightFormat,
  { borrowAlways }: WriterOptions,
): boolean {
  const { blocks } = network
  if (borrowAlways || neededMemory(network, weights, { blocks, hasEnds: true }) > freeMemory()) return true
  output.line('The whole model fits this machine, where it is faster: --borrow-always borrows layers anyway')
  return false
}
