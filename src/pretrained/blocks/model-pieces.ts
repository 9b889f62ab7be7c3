import type { BlockSessionInit } from '../../compute/decoder/block-session.ts'
import type { BlocksPiece, DecoderPiece, OpenDecoder } from '../../compute/decoder/worker-protocol.ts'
import type { AdapterChanges } from '../../compute/models/adapter-changes.ts'
import type { ModelMemory } from '../../compute/models/model-memory.ts'
import type { TensorSpec } from '../../core/model/layout.ts'
import type { BlockRange, LentBlocks } from '../../core/model/lent-blocks.ts'
import { loadModel } from '../load-model.ts'
import type { DivisibleModel } from './divisible-model.ts'
import { GROUP_PARAMETERS, parametersOf } from './needed-memory.ts'

/** What is needed of a model to read it a few blocks at a time. */
export interface ReadModel extends Pick<DivisibleModel, 'described' | 'network'> {
  /** LoRA matrices that stay beside the weights, and are not merged into them. @default none */
  lora?: AdapterChanges | undefined
}

interface OpenPiece {
  open: OpenDecoder
}

export type PiecesInit = Pick<BlockSessionInit, 'weights' | 'threads' | 'sequences' | 'context'>

/**
 * Reads a range of a model's blocks for the decoder, in groups. Each group is read once the one before has been
 * quantized, so that the range is never in memory as float32 all at once.
 * @param spare memory to reuse for the floats
 */
export async function* blockPieces(
  model: ReadModel,
  range: BlockRange,
  init: PiecesInit,
  spare?: SharedArrayBuffer,
): AsyncGenerator<BlocksPiece> {
  const { described, network } = model
  let buffer = spare
  for (const { first, count } of cut(model, range)) {
    const { memory } = await loadModel(described, tensor => isIn({ first, count }, tensor), buffer)
    buffer = spareOf(memory, init)
    const own = { ...network, blocks: network.blocks.slice(first, first + count) }
    const lora = new Map(
      [...(model.lora ?? [])].filter(([name]) => memory.layout.tensors.some(each => each.name === name)),
    )
    const adapterRank = Math.max(0, ...lora.values().map(({ rank }) => rank))
    yield { blocks: { ...init, network: own, memory, result: 'states', lora, adapterRank } }
  }
}

/**
 * Returns a group's float memory if the next group can reuse it, which it can once quantizing has copied the weights.
 * New memory would cost page faults and a garbage collection.
 */
const spareOf = ({ parameters }: ModelMemory, { weights }: PiecesInit): SharedArrayBuffer | undefined =>
  weights === 'float32' ? undefined : parameters.buffer

/** Reads what the decoder needs beside the blocks: the embedding, the last norm and the head. */
export async function decoderPiece({ described, network }: ReadModel, init: PiecesInit): Promise<OpenPiece> {
  const { memory } = await loadModel(described, ({ part }) => !part.startsWith('blocks-'))
  const symbols = described.tokenizer.vocabulary
  return { open: { decoder: { ...init, network: { ...network, blocks: [] }, memory }, symbols } }
}

/** Cuts a range of blocks into the groups that are read together, of about `GROUP_PARAMETERS` parameters each. */
function cut({ network }: ReadModel, { first, count }: BlockRange): BlockRange[] {
  const each = Math.max(1, Math.floor((GROUP_PARAMETERS * network.blocks.length) / parametersOf(network.blocks)))
  return Array.from({ length: Math.ceil(count / each) }, (_, i) => ({
    first: first + i * each,
    count: Math.min(each, count - i * each),
  }))
}

/** Whether a tensor belongs to a block in this range. */
export function isIn({ first, count }: BlockRange, { part }: Pick<TensorSpec, 'part'>): boolean {
  const [, number] = /^blocks-(\d+)$/.exec(part) ?? []
  return number !== undefined && Number(number) >= first && Number(number) < first + count
}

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
