import type { DecoderPiece } from '../../compute/decoder/worker-protocol.ts'
import type { BlockRange, LentBlocks } from '../../core/model/lent-blocks.ts'
import { blockPieces, decoderPiece, type PiecesInit, type ReadModel, spareOf } from './block-pieces.ts'

/**
 * Reads a model for a decoder piece by piece: the embedding and head first, and then the blocks in order.
 * @param lent the blocks that another peer computes. @default none
 */
export async function* decoderPieces(
  model: ReadModel,
  init: PiecesInit,
  lent?: LentBlocks & { range: BlockRange },
): AsyncGenerator<DecoderPiece> {
  const all = { first: 0, count: model.network.blocks.length }
  const ends = await decoderPiece(model, init)
  yield ends
  const spare = spareOf(ends.open.decoder.memory, init)
  if (!lent) return yield* blockPieces(model, all, init, spare)
  const { first, count } = lent.range
  yield* blockPieces(model, { first: 0, count: first }, init, spare)
  yield { elsewhere: lent }
  yield* blockPieces(model, { first: first + count, count: all.count - first - count }, init, spare)
}
