import type { DecoderPart } from '../../compute/decoder/worker-protocol.ts'
import { portTo } from '../../compute/lending/block-calls.ts'
import type { BlockRange, LentBlocks } from '../../core/lent-blocks.ts'
import { blockParts, decoderPart, type PartsInit, type ReadModel, spareOf } from './block-parts.ts'

/**
 * Reads a model for a decoder piece by piece: the embedding and head first, and then the blocks in order.
 * @param lent the blocks that another peer computes. @default none
 */
export async function* decoderParts(
  model: ReadModel,
  init: PartsInit,
  lent?: LentBlocks & { range: BlockRange },
): AsyncGenerator<DecoderPart> {
  const all = { first: 0, count: model.network.blocks.length }
  const ends = await decoderPart(model, init)
  yield ends
  const spare = spareOf(ends.open.decoder.memory, init)
  if (!lent) return yield* blockParts(model, all, init, spare)
  const { first, count } = lent.range
  yield* blockParts(model, { first: 0, count: first }, init, spare)
  yield { elsewhere: portTo(lent) }
  yield* blockParts(model, { first: first + count, count: all.count - first - count }, init, spare)
}
