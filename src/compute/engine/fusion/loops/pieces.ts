import { type Node, owner, sameShape, sizeOf, type Value } from '../../graph.ts'

/** Where the elements of a piece lie in the memory of a value: the first one, and the distance along each axis, in elements. */
export interface View {
  value: Value
  offset: number
  strides: readonly number[]
}

/** A box within a value, whose elements are the sums of those of its sources. The pieces of a value cover it once. */
export interface Piece {
  start: readonly number[]
  size: readonly number[]
  sources: readonly View[]
}

type Pieces = readonly Piece[]

/** A box of a value in the value's own memory. */
export function viewOf(value: Value, start: readonly number[]): View {
  const strides = value.shape.map((_, axis) => sizeOf(value.shape.slice(axis + 1)))
  return { value: owner(value), offset: start.reduce((sum, at, axis) => sum + at * strides[axis]!, 0), strides }
}

export function wholePiece(value: Value): Piece {
  const start = value.shape.map(() => 0)
  return { start, size: value.shape, sources: [viewOf(value, start)] }
}

/** The pieces of each result of a node, from those of its inputs; undefined if it does more than move and add whole rows. */
export function piecesAfter(node: Node, inputs: readonly Pieces[]): Pieces[] | undefined {
  const last = node.outputs[0]!.shape.length - 1
  const axis = Number(node.attributes.axis)
  switch (node.op) {
    case 'Transpose': {
      const order = node.attributes.order as readonly number[]
      return order[last] === last ? [inputs[0]!.map(piece => withAxes(piece, order))] : undefined
    }
    case 'Split':
      if (axis === last) return undefined
      return startsOf(node.outputs, axis).map((from, i) =>
        inputs[0]!.flatMap(piece => clipped(piece, axis, from, node.outputs[i]!.shape[axis]!)),
      )
    case 'Concat':
      if (axis === last) return undefined
      return [startsOf(node.inputs, axis).flatMap((by, i) => inputs[i]!.map(piece => shifted(piece, axis, by)))]
    case 'Add': {
      const [a, b, more] = inputs.flat() as [Piece, Piece, Piece?]
      return !more && sameShape(a.size, b.size) ? [[{ ...a, sources: [...a.sources, ...b.sources] }]] : undefined
    }
    default:
      return undefined
  }
}

/** The pieces of a value in another shape; undefined unless the shapes differ only in axes of length one before the last. */
export function reshaped(pieces: Pieces, from: readonly number[], to: readonly number[]): Pieces | undefined {
  const long = (shape: readonly number[]) => shape.filter(length => length !== 1)
  if (!sameShape(long(from), long(to)) || from.at(-1) !== to.at(-1)) return undefined
  const axes = [...from.keys()].filter(axis => from[axis] !== 1)
  const order = to.map(length => (length === 1 ? undefined : axes.shift()))
  return pieces.map(piece => withAxes(piece, order))
}

/** Reorders a piece's axes. @param order the piece's axis for each new one, or undefined for a new one of length one */
function withAxes({ start, size, sources }: Piece, order: readonly (number | undefined)[]): Piece {
  const ordered = (list: readonly number[], fresh: number) =>
    order.map(axis => (axis === undefined ? fresh : list[axis]!))
  return {
    start: ordered(start, 0),
    size: ordered(size, 1),
    sources: sources.map(view => ({ ...view, strides: ordered(view.strides, 0) })),
  }
}

/** Returns where each value starts, if they follow each other along an axis. */
const startsOf = (values: readonly Value[], axis: number): number[] =>
  values.map((_, i) => values.slice(0, i).reduce((sum, { shape }) => sum + shape[axis]!, 0))

const shifted = (piece: Piece, axis: number, by: number): Piece => ({
  ...piece,
  start: piece.start.with(axis, piece.start[axis]! + by),
})

/** Returns what of a piece lies within `length` places from `from` on along an axis, counted from there. */
function clipped({ start, size, sources }: Piece, axis: number, from: number, length: number): Piece[] {
  const first = Math.max(start[axis]!, from)
  const count = Math.min(start[axis]! + size[axis]!, from + length) - first
  if (count <= 0) return []
  const moved = sources.map(view => ({ ...view, offset: view.offset + (first - start[axis]!) * view.strides[axis]! }))
  return [{ start: start.with(axis, first - from), size: size.with(axis, count), sources: moved }]
}
