import * as tf from '@tensorflow/tfjs-core'
import { maskRows } from './attention-mask.ts'
import { tiledAttention } from './tiled-attention.ts'

/**
 * Limits on the blocks of queries. Fewer queries make small, slow products; more blocks save little and copy keys and
 * values more often.
 */
const BLOCKS = { leastQueries: 64, most: 4 }

/** From this many tokens on, `tiledAttention` pays: its gradient makes fewer passes over the scores. */
const LEAST_TILED = 512

/**
 * Computes the attention of each position to itself and earlier ones: queries [batch, heads, time, size], keys and
 * values [batch, groups, time, size] -> [batch * time, heads * size]. Long sequences are computed in blocks of queries,
 * each with the keys up to its end. This leaves out most of the masked scores, which are half of all.
 * @param mask a [time, time] mask to use in place of the causal one
 */
export function causalAttention(queries: tf.Tensor, keys: tf.Tensor, values: tf.Tensor, mask?: tf.Tensor): tf.Tensor {
  const [batch, heads, time, size] = queries.shape as [number, number, number, number]
  const attended = (time < LEAST_TILED ? inBlocks : tiledAttention)(queries, keys, values, mask)
  return tf.reshape(tf.transpose(attended, [0, 2, 1, 3]), [batch * time, heads * size])
}

function inBlocks(queries: tf.Tensor, keys: tf.Tensor, values: tf.Tensor, mask?: tf.Tensor): tf.Tensor {
  const count = Math.min(BLOCKS.most, Math.floor(queries.shape[2]! / BLOCKS.leastQueries))
  if (count <= 1) return attend(queries, keys, values, mask)
  const start = (block: number) => Math.floor((block * queries.shape[2]!) / count)
  const lengths = Array.from({ length: count }, (_, block) => start(block + 1) - start(block))
  const upToEachEnd = (whole: tf.Tensor) =>
    tf.split(whole, lengths, 2).map((_, last, blocks) => tf.concat(blocks.slice(0, last + 1), 2))
  // All copies come before the first product, so that the engine can make them in one pass.
  const [seenKeys, seenValues] = [upToEachEnd(keys), upToEachEnd(values)]
  const attended = tf.split(queries, lengths, 2).map((own, i) => attend(own, seenKeys[i]!, seenValues[i]!, mask))
  return tf.concat(attended, 2)
}

/**
 * Computes attention for the queries at the last positions of the keys; the result has the queries' shape. Each key and
 * value serves `heads / groups` queries (Ainslie et al. 2023, arXiv:2305.13245), which are stacked in one product, so
 * that nothing is repeated.
 */
function attend(queries: tf.Tensor, keys: tf.Tensor, values: tf.Tensor, mask?: tf.Tensor): tf.Tensor {
  const [batch, heads, count, size] = queries.shape as [number, number, number, number]
  const [, groups, time] = keys.shape as [number, number, number, number]
  const rows = (heads / groups) * count
  const scores = tf.mul(
    tf.matMul(tf.reshape(queries, [batch, groups, rows, size]), keys, false, true),
    1 / Math.sqrt(size),
  )
  const hidden = maskRows(count, time, mask)
  const weights = tf.softmax(tf.add(tf.reshape(scores, [batch, heads, count, time]), hidden))
  return tf.reshape(tf.matMul(tf.reshape(weights, [batch, groups, rows, time]), values), queries.shape)
}
