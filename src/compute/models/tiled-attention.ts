import * as tf from '@tensorflow/tfjs-core'
import { maskRows } from './attention-mask.ts'

/**
 * The queries in a tile, and the most tiles. Very long sequences get larger tiles, which bounds the size of the graph.
 */
const TILES = { queries: 128, most: 64 }

/**
 * From this many tokens on, activations are recomputed: memory counts for more than the few percent of time that
 * storing them would save.
 */
export const LONG_SEQUENCE = 1024

/** The queries [start, end), which see the keys [0, end). */
interface Tile {
  start: number
  end: number
}

/**
 * Causal attention by tiles of queries. For a long sequence, the backward pass computes each tile's weights again (Rabe & Staats
 * 2021, arXiv:2112.05682). Queries and the result are [batch, heads, time, size], keys and values [batch, groups, time, size].
 */
export function tiledAttention(queries: tf.Tensor, keys: tf.Tensor, values: tf.Tensor, mask?: tf.Tensor): tf.Tensor {
  const attend = tf.customGrad((...args: unknown[]) => {
    const [q, k, v, save] = args as [tf.Tensor, tf.Tensor, tf.Tensor, tf.GradSaveFunc]
    const tiles = tilesOf(q).map(tile => {
      const weights = weightsOf(grouped(q, k, tile), upTo(k, tile), tile, mask)
      return ungrouped(tf.matMul(weights, upTo(v, tile)), q)
    })
    const value = tf.concat(tiles.reverse(), 2)
    save([q, k, v, value, ...(mask ? [mask] : [])])
    return { value, gradFunc: gradients }
  })
  return attend(tf.mul(queries, 1 / Math.sqrt(queries.shape[3]!)), keys, values)
}

/**
 * Returns the gradients of queries, keys and values. With attention weights P, the scores' gradient is P (dy V^T -
 * sum(dy y)). Those of K and V are summed transposed, so that P never has to be transposed.
 */
function gradients(dy: tf.Tensor, saved: tf.Tensor[]): tf.Tensor[] {
  const [queries, keys, values, output, mask] = saved as [tf.Tensor, tf.Tensor, tf.Tensor, tf.Tensor, tf.Tensor?]
  // Adding this zero makes the tiles depend on dy. Otherwise the engine would find them equal to the forward pass's
  // tiles, and store them all.
  const zero = tf.mul(tf.slice(dy, [0, 0, 0, 0], [-1, 1, 1, 1]), 0)
  const [k, v] = queries.shape[2]! < LONG_SEQUENCE ? [keys, values] : [tf.add(keys, zero), tf.add(values, zero)]
  const along = tf.sum(tf.mul(dy, output), -1, true)
  const dq: tf.Tensor[] = []
  let dk: tf.Tensor | undefined
  let dv: tf.Tensor | undefined
  for (const tile of tilesOf(queries)) {
    const [q, seen, d, centre] = [
      grouped(queries, k, tile),
      upTo(k, tile),
      grouped(dy, k, tile),
      grouped(along, k, tile),
    ]
    const weights = weightsOf(q, seen, tile, mask)
    dv = addToStart(dv, tf.matMul(d, weights, true))
    const scores = tf.mul(tf.sub(tf.matMul(d, upTo(v, tile), false, true), centre), weights)
    dk = addToStart(dk, tf.matMul(q, scores, true))
    dq.unshift(ungrouped(tf.matMul(scores, seen), queries))
  }
  return [tf.concat(dq, 2), tf.transpose(dk!, [0, 1, 3, 2]), tf.transpose(dv!, [0, 1, 3, 2])]
}

/** Returns the tiles, the last one first: it is the largest, so the others fit into its memory. */
function tilesOf(queries: tf.Tensor): Tile[] {
  const time = queries.shape[2]!
  const count = Math.min(TILES.most, Math.ceil(time / TILES.queries))
  const border = (i: number): number => Math.floor((i * time) / count)
  return Array.from({ length: count }, (_, i) => ({ start: border(i), end: border(i + 1) })).reverse()
}

function weightsOf(queries: tf.Tensor, keys: tf.Tensor, { start, end }: Tile, mask?: tf.Tensor): tf.Tensor {
  const hidden = maskRows(end - start, end, mask)
  const scores = tf.matMul(queries, keys, false, true)
  const byHead = tf.reshape(scores, [scores.shape[0]!, -1, end - start, end])
  return tf.reshape(tf.softmax(tf.add(byHead, hidden)), scores.shape)
}

/** Returns a tile of x, with the heads that share keys stacked along the rows. */
const grouped = (x: tf.Tensor, keys: tf.Tensor, { start, end }: Tile): tf.Tensor =>
  tf.reshape(tf.slice(x, [0, 0, start, 0], [-1, -1, end - start, -1]), [...keys.shape.slice(0, 2), -1, x.shape[3]!])

const ungrouped = (x: tf.Tensor, queries: tf.Tensor): tf.Tensor => tf.reshape(x, queries.shape.with(2, -1))

const upTo = (x: tf.Tensor, { end }: Tile): tf.Tensor => tf.slice(x, [0, 0, 0, 0], [-1, -1, end, -1])

/** Adds a term to the start of a sum. The term may be shorter along the last axis. */
function addToStart(sum: tf.Tensor | undefined, term: tf.Tensor): tf.Tensor {
  if (!sum) return term
  const missing = sum.shape.map((size, axis): [number, number] => [0, size - term.shape[axis]!])
  return tf.add(sum, tf.pad(term, missing))
}
