import { type Node, owner, sizeOf, uniformValue, type Value } from '../../graph.ts'
import { LANES, type Loop, type LoopMemory, plus, VALUE_BYTES, VECTOR_BYTES } from './block.ts'
import { type Piece, piecesAfter, reshaped, viewOf, wholePiece } from './pieces.ts'
import { repeated } from './strided.ts'

/** Values that one iteration copies, if they divide a row. */
const RUNS = [8 * LANES, 2 * LANES, LANES]

/**
 * Nodes that only move whole rows, or add them: attention splits heads and blocks that way, and joins their gradients. Each row goes
 * straight to its last place.
 */
export class CopyLoop implements Loop {
  readonly nodes: Node[] = []
  readonly scratchBytes = 0
  readonly inPlace = false
  readonly relativeCost = 1
  readonly #pieces = new Map<Value, readonly Piece[]>()

  static of(node: Node): CopyLoop | undefined {
    const loop = new CopyLoop()
    return loop.add(node) ? loop : undefined
  }

  add(node: Node): boolean {
    if (![...node.inputs, ...node.outputs].every(hasRowsOfVectors)) return false
    const inputs = node.inputs.map(input => this.#piecesOf(input))
    const results = inputs.every(pieces => pieces !== undefined) && piecesAfter(node, inputs)
    if (!results) return false
    for (const [i, pieces] of results.entries()) this.#pieces.set(node.outputs[i]!, pieces)
    this.nodes.push(node)
    return true
  }

  #piecesOf(value: Value): readonly Piece[] | undefined {
    const source = owner(value)
    if (uniformValue(source) !== undefined) return undefined // it has no memory
    const computed = this.#pieces.get(source)
    return computed ? reshaped(computed, source.shape, value.shape) : [wholePiece(value)]
  }

  text({ addresses }: LoopMemory): string[] {
    const written = [...this.#pieces].filter(([value]) => addresses.has(value))
    const copies = written.flatMap(([value, pieces]) => pieces.map(piece => pieceText(value, piece, addresses)))
    const axes = Math.max(...written.map(([{ shape }]) => shape.length))
    const views = 1 + Math.max(...written.flatMap(([, pieces]) => pieces.map(({ sources }) => sources.length)))
    const integers = (name: string, length: number) => Array.from({ length }, (_, i) => `(local ${name}${i} i32)`)
    return [...integers('$axis', axes), ...integers('$view', views), ...copies.flat()]
  }
}

function hasRowsOfVectors({ dtype, shape }: Value): boolean {
  const width = shape.at(-1) ?? 1
  return dtype === 'float32' && sizeOf(shape) > 0 && width % LANES === 0
}

/**
 * Writes the code that copies one piece. `$view0` is the address of the current place in the result, and the other
 * views are those of its sources.
 */
function pieceText(result: Value, { start, size, sources }: Piece, addresses: LoopMemory['addresses']): string[] {
  const views = [viewOf(result, start), ...sources]
  const run = RUNS.find(length => size.at(-1)! % length === 0)!
  const statements = Array.from({ length: run / LANES }, (_, vector) => {
    const [target, ...terms] = views.map((_, i) => `offset=${vector * VECTOR_BYTES} (local.get $view${i})`)
    return `(v128.store ${target} ${terms.map(place => `(v128.load ${place})`).reduce((a, b) => `(f32x4.add ${a} ${b})`)})`
  })
  const pointers = views.map(({ value, offset, strides }, i) => ({
    name: `$view${i}`,
    address: plus(addresses.get(value)!, offset * VALUE_BYTES),
    strides: strides.with(-1, run),
  }))
  return repeated(size.with(-1, size.at(-1)! / run), pointers, statements)
}
