import type { DecoderInit } from '../../compute/decoder/decoder.ts'
import type { WeightFormat } from '../../compute/decoder/weight-format.ts'
import { openWorkerBlocks, type WorkerBlocks } from '../../compute/lending/worker-blocks.ts'
import { MurmurError } from '../../core/errors.ts'
import { requireFreeMemory } from '../../core/machine/require-free-memory.ts'
import type { BlockRange } from '../../core/model/lent-blocks.ts'
import type { LendingOffer } from '../../exchange/lending/block-lender.ts'
import { requireDivisible } from '../../pretrained/blocks/divisible-model.ts'
import { blockPieces } from '../../pretrained/blocks/model-pieces.ts'
import { neededMemory } from '../../pretrained/blocks/needed-memory.ts'
import { REMEDY } from '../../pretrained/load-model.ts'
import { modelHash } from '../../run/model-files/converted-folder.ts'

export interface LentBlocksInit {
  /** The layers to lend. @default the second half */
  layers?: BlockRange | undefined
  weights: WeightFormat
  /** The number of threads that compute them. @default 1 */
  threads?: DecoderInit['threads']
  /** The most sequences of all borrowers together. */
  sequences: number
  /** The longest sequence, in tokens. @default the model's */
  context?: number | undefined
}

/**
 * Opens some layers of a model to lend them, which is to compute them for other machines during inference. Only their
 * parameters are read.
 * @throws MurmurError `USAGE` for layers that cannot be lent, or more memory than is free; see `requireDivisible`
 */
export async function openLentBlocks(
  path: string,
  init: LentBlocksInit,
  signal: AbortSignal,
): Promise<{ offer: LendingOffer; blocks: WorkerBlocks }> {
  const divisible = await requireDivisible(path)
  const { network } = divisible
  const { weights, threads = 1, sequences, context = network.context } = init
  const range = lendable(init.layers, network.blocks.length)
  const own = network.blocks.slice(range.first, range.first + range.count)
  requireFreeMemory(path, neededMemory(network, weights, { blocks: own, hasEnds: false }), REMEDY)
  const model = await modelHash(divisible.path, signal)
  const blocks = await openWorkerBlocks(blockPieces(divisible, range, { weights, threads, sequences, context }), signal)
  return { offer: { model, ...range, width: network.width, sequences, context }, blocks }
}

/** Checks the range to lend. The first layer stays with the borrower, since its input would reveal the tokens. */
function lendable(layers: BlockRange | undefined, all: number): BlockRange {
  const half = Math.ceil(all / 2)
  const { first, count } = layers ?? { first: half, count: all - half }
  if (first >= 1 && count >= 1 && first + count <= all) return { first, count }
  const message = `Expected layers from 1 to ${all - 1} of the model's ${all}, got ${first} to ${first + count - 1}: layer 0 always runs on the borrower`
  throw new MurmurError({ code: 'USAGE', message })
}
