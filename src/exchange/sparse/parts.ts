import type { TensorSlot } from '../../core/layout.ts'

/** The most values in a chunk. The entries of one chunk share two magnitudes. */
export const CHUNK = 16_384

/** The approximate limit on the values in a block. */
const BLOCK = 2 ** 19

/** The number of values between two turns of the event loop, which take a few milliseconds. */
export const TURN = 2 ** 21

/** A model has `usual` parts, unless they would have fewer values than `shortest` or more than `longest`. */
const PARTS = { usual: 10, shortest: 2 ** 17, longest: 2 ** 24 }

export interface Range {
  start: number
  end: number
}

/** Consecutive rows of one tensor. The last row may be incomplete. */
export interface Block extends Range {
  columns: number
  /** The index of the block's tensor in `Part.tensors`. */
  tensor: number
}

/**
 * The section of the model that one update of `sparse` averaging changes, as a stretch of the parameter vector. Its
 * ranges count from `offset`, and never span two tensors.
 */
export interface Part {
  index: number
  offset: number
  length: number
  /** The trained values, in blocks. */
  blocks: Block[]
  /** The trained values, cut more finely into chunks. */
  chunks: Range[]
  /** The trained values, by tensor. */
  tensors: Range[]
  /** The indices in `tensors` of the matrices, which are all but short vectors such as biases. */
  matrices: number[]
  /** The values that are measured and not trained, such as the running statistics of batch normalization. */
  statistics: Range[]
}

type Tensor = Pick<TensorSlot, 'offset' | 'length' | 'shape' | 'statistic' | 'padding'>

/** Returns the length at which a model of `total` values is cut into parts. It need not be whole. */
export const partLength = (total: number): number =>
  total / Math.max(Math.min(PARTS.usual, Math.floor(total / PARTS.shortest)), Math.ceil(total / PARTS.longest))

/**
 * Cuts a model into parts of about equal length, without gaps. All sites must cut alike, so this belongs to the
 * protocol.
 */
export function cutParts(tensors: readonly Tensor[]): Part[] {
  const total = tensors.reduce((sum, { length, padding = 0 }) => sum + length + padding, 0)
  const size = partLength(total)
  const parts: Part[] = []
  for (const tensor of tensors) {
    const columns = columnsOf(tensor)
    const isMatrix = tensor.shape.filter(axis => axis > 1).length > 1 || tensor.length > CHUNK
    const end = tensor.offset + tensor.length
    for (let at = tensor.offset; at < end; ) {
      if (at >= parts.length * size)
        parts.push({
          index: parts.length,
          offset: at,
          length: 0,
          blocks: [],
          chunks: [],
          tensors: [],
          matrices: [],
          statistics: [],
        })
      const part = parts.at(-1)!
      const rows = Math.max(1, Math.ceil(Math.min(BLOCK, parts.length * size - at) / columns))
      const range = { start: at - part.offset, end: Math.min(end, at + rows * columns) - part.offset }
      if (tensor.statistic) part.statistics.push(range)
      else addBlock(part, { ...range, columns }, at === tensor.offset || at === part.offset, isMatrix)
      at = part.offset + range.end
    }
  }
  return parts.map(part => ({
    ...part,
    length: (parts[part.index + 1]?.offset ?? total) - part.offset,
    chunks: part.blocks.flatMap(block => cutRange(block, CHUNK)),
  }))
}

function addBlock(
  { blocks, tensors, matrices }: Part,
  block: Omit<Block, 'tensor'>,
  isFirst: boolean,
  isMatrix: boolean,
): void {
  if (isFirst && isMatrix) matrices.push(tensors.length)
  if (isFirst) tensors.push({ start: block.start, end: block.end })
  else tensors.at(-1)!.end = block.end
  blocks.push({ ...block, tensor: tensors.length - 1 })
}

export function cutRange({ start, end }: Range, size: number): Range[] {
  return Array.from({ length: Math.ceil((end - start) / size) }, (_, i) => ({
    start: start + i * size,
    end: Math.min(end, start + (i + 1) * size),
  }))
}

export const lengthOf = (ranges: readonly Range[]): number =>
  ranges.reduce((sum, { start, end }) => sum + end - start, 0)

export const rowsOf = ({ start, end, columns }: Block): number => Math.ceil((end - start) / columns)

/** Returns the number of a block's columns and rows together. */
export const edgesOf = (block: Block): number => block.columns + rowsOf(block)

/** Visits ranges in order, and lets the thread serve the network in between. */
export async function inTurns<R extends Range>(
  clock: { turn(): Promise<void> },
  ranges: readonly R[],
  visit: (range: R, index: number) => void,
): Promise<void> {
  let values = 0
  for (const [index, range] of ranges.entries()) {
    visit(range, index)
    values += range.end - range.start
    if (values < TURN) continue
    values = 0
    await clock.turn()
  }
}

/** Returns the length of a tensor's rows. A vector, or a tensor with very long rows, gets rows of up to 1,024. */
function columnsOf({ shape, length }: Tensor): number {
  const row = length / (shape.find(axis => axis > 1) ?? 1)
  return row > 1 && row <= 4 * CHUNK ? row : Math.min(length, 1024)
}
