import { isLoraTensor, type TensorSlot } from '../../core/model/layout.ts'

/** The most values in a chunk. The entries of one chunk share two magnitudes. */
export const CHUNK = 16_384

/** The approximate limit on the values in a block. */
const BLOCK = 2 ** 19

/** The number of values between two turns of the event loop, which take a few milliseconds. */
export const TURN = 2 ** 21

/** A model has `usual` ranges, unless they would have fewer values than `shortest` or more than `longest`. */
const RANGES = { usual: 10, shortest: 2 ** 17, longest: 2 ** 24 }

export interface Span {
  start: number
  end: number
}

/** Consecutive rows of one tensor. The last row may be incomplete. */
export interface Block extends Span {
  columns: number
  /** The index of the block's tensor in `Range.tensors`. */
  tensor: number
}

/**
 * The consecutive values of the parameter vector that one update of `sparse` averaging changes. Its
 * spans count from `offset`, and never cross two tensors.
 */
export interface Range {
  index: number
  offset: number
  length: number
  /** The trained values, in blocks. */
  blocks: Block[]
  /** The trained values, cut more finely into chunks. */
  chunks: Span[]
  /** The trained values, by tensor. */
  tensors: Span[]
  /** The indices in `tensors` of the matrices, which are all but short vectors such as biases. */
  matrices: number[]
  /** Whether the model is a LoRA adapter. A head that is trained beside its matrices counts as part of it. */
  isAdapter: boolean
  /** The values that are measured and not trained, such as the running statistics of batch normalization. */
  statistics: Span[]
}

type Tensor = Pick<TensorSlot, 'offset' | 'length' | 'shape' | 'statistic' | 'padding'> & { name?: string }

/** Returns the length at which a model of `total` values is cut into ranges. It need not be whole. */
export const rangeLength = (total: number): number =>
  total / Math.max(Math.min(RANGES.usual, Math.floor(total / RANGES.shortest)), Math.ceil(total / RANGES.longest))

/**
 * Cuts a model into ranges of about equal length, without gaps. All sites must cut alike, so this belongs to the
 * protocol.
 */
export function cutRanges(tensors: readonly Tensor[]): Range[] {
  const total = tensors.reduce((sum, { length, padding = 0 }) => sum + length + padding, 0)
  const size = rangeLength(total)
  const isAdapter = tensors.some(({ name = '' }) => isLoraTensor(name))
  const ranges: Range[] = []
  for (const tensor of tensors) {
    const columns = columnsOf(tensor)
    const isMatrix = tensor.shape.filter(axis => axis > 1).length > 1 || tensor.length > CHUNK
    const end = tensor.offset + tensor.length
    for (let at = tensor.offset; at < end; ) {
      if (at >= ranges.length * size)
        ranges.push({
          index: ranges.length,
          offset: at,
          length: 0,
          blocks: [],
          chunks: [],
          tensors: [],
          matrices: [],
          isAdapter,
          statistics: [],
        })
      const range = ranges.at(-1)!
      const rows = Math.max(1, Math.ceil(Math.min(BLOCK, ranges.length * size - at) / columns))
      const span = { start: at - range.offset, end: Math.min(end, at + rows * columns) - range.offset }
      if (tensor.statistic) range.statistics.push(span)
      else addBlock(range, { ...span, columns }, at === tensor.offset || at === range.offset, isMatrix)
      at = range.offset + span.end
    }
  }
  return ranges.map(range => ({
    ...range,
    length: (ranges[range.index + 1]?.offset ?? total) - range.offset,
    chunks: range.blocks.flatMap(block => cutSpan(block, CHUNK)),
  }))
}

function addBlock(
  { blocks, tensors, matrices }: Range,
  block: Omit<Block, 'tensor'>,
  isFirst: boolean,
  isMatrix: boolean,
): void {
  if (isFirst && isMatrix) matrices.push(tensors.length)
  if (isFirst) tensors.push({ start: block.start, end: block.end })
  else tensors.at(-1)!.end = block.end
  blocks.push({ ...block, tensor: tensors.length - 1 })
}

export function cutSpan({ start, end }: Span, size: number): Span[] {
  return Array.from({ length: Math.ceil((end - start) / size) }, (_, i) => ({
    start: start + i * size,
    end: Math.min(end, start + (i + 1) * size),
  }))
}

export const lengthOf = (spans: readonly Span[]): number => spans.reduce((sum, { start, end }) => sum + end - start, 0)

/** Returns the index in `Range.tensors` of the tensor in which a span begins. */
export const tensorAt = ({ tensors }: Range, { start }: Span): number => tensors.findIndex(({ end }) => start < end)

/** Copies the statistics out of a range's values. */
export const statisticsOf = ({ statistics }: Range, values: Float32Array): Float32Array =>
  Float32Array.from(statistics.flatMap(({ start, end }) => [...values.subarray(start, end)]))

export const rowsOf = ({ start, end, columns }: Block): number => Math.ceil((end - start) / columns)

/** Returns the number of a block's columns and rows together. */
export const edgesOf = (block: Block): number => block.columns + rowsOf(block)

/** Visits spans in order, and lets the thread serve the network in between. */
export async function inTurns<R extends Span>(
  clock: { turn(): Promise<void> },
  spans: readonly R[],
  visit: (span: R, index: number) => void,
): Promise<void> {
  let values = 0
  for (const [index, span] of spans.entries()) {
    visit(span, index)
    values += span.end - span.start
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
