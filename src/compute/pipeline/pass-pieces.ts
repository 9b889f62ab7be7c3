import type { PassPacking } from '../../core/model/shard-host.ts'
import { addScaled } from '../../core/vectors/vector.ts'
import type { Elements } from '../engine/session.ts'
import type { SequenceGraphs } from './adapted-stage.ts'
import { rowsOf } from './packed-passes.ts'

/** Consecutive examples of a pass, with the prefix that all begin with. Their own rows follow from `start` on. */
interface Piece extends PassPacking {
  start: number
}

/** Divides a pass into pieces of at most `most` rows, or else of one example. */
function piecesOf({ prefix, sizes }: PassPacking, most: number): Piece[] {
  const pieces: Piece[] = []
  let start = prefix
  for (const size of sizes) {
    const last = pieces.at(-1)
    if (last && rowsOf(last) + size <= most) last.sizes.push(size)
    else pieces.push({ prefix, start, sizes: [size], spans: [] })
    start += size
  }
  return pieces
}

/** Copies a piece's rows out of those of its pass, which have `width` values each. */
function rowsIn<T extends Elements>(values: T, piece: Piece, width: number): T {
  const { prefix, start } = piece
  const end = start + rowsOf(piece) - prefix
  return values
    .slice(0, end * width)
    .copyWithin(prefix * width, start * width)
    .subarray(0, rowsOf(piece) * width) as T
}

/**
 * Wraps a stage's graphs so that they compute at most `most` rows at once. A slot has room for the activations of one
 * piece, so the backward pass computes the others again.
 */
export function inPieces(graphs: SequenceGraphs, width: number, most: number): SequenceGraphs {
  /** The input and pieces of each slot whose pass was divided. */
  const divided = new Map<number, { inputs: Elements; pieces: Piece[] }>()
  const forward = async (slot: number, all: Elements, piece: Piece, trains: boolean, predicted?: Float32Array) => {
    const inputs = rowsIn(all, piece, all instanceof Float32Array ? width : 1)
    const output = new Float32Array(rowsOf(piece) * width)
    await graphs.forward(slot, { inputs, packing: piece, trains, predicted }, output)
    return output
  }
  return {
    ...graphs,
    async forward(slot, pass, output) {
      const pieces = piecesOf(pass.packing, most)
      divided.delete(slot)
      if (pieces.length === 1) return await graphs.forward(slot, pass, output)
      // The first piece is the fullest, so it comes last and its activations stay.
      for (const piece of pieces.toReversed()) {
        const found = await forward(slot, pass.inputs, piece, pass.trains && piece === pieces[0], pass.predicted)
        output.set(found.subarray(0, piece.prefix * width))
        output.set(found.subarray(piece.prefix * width), piece.start * width)
      }
      if (pass.trains) divided.set(slot, { inputs: pass.inputs, pieces })
    },
    async backward(slot, outputGradient, counts, gradient) {
      const { inputs, pieces } = divided.get(slot) ?? {}
      if (!inputs || !pieces) return await graphs.backward(slot, outputGradient, counts, gradient)
      divided.delete(slot)
      gradient?.fill(0)
      for (const [i, piece] of pieces.entries()) {
        const shared = piece.prefix * width
        const incoming = rowsIn(outputGradient, piece, width)
        if (i > 0) {
          incoming.fill(0, 0, shared) // The prefix's output came from the first piece.
          await forward(slot, inputs, piece, true)
        }
        const found = new Float32Array(incoming.length)
        await graphs.backward(slot, incoming, counts, gradient && found)
        if (!gradient) continue
        addScaled(gradient.subarray(0, shared), found.subarray(0, shared), 1)
        gradient.set(found.subarray(shared), piece.start * width)
      }
    },
  }
}
