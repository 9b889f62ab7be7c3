import * as tf from '@tensorflow/tfjs-core'

/** Fewer queries make small, slow products; more blocks save little and copy keys and values more often. */
const BLOCKS = { leastQueries: 64, most: 4 }

/**
 * Attention of each position to itself and earlier ones: queries [batch, heads, time, size], keys and values [batch, groups, time, size]
 * -> [batch time, heads size]. Long sequences are computed in blocks of queries, each with the keys up to its end. This leaves out most of
 * the masked scores, which are half of all.
 * @param mask [time, time], in place of the causal one
 */
export function causalAttention(queries: tf.Tensor, keys: tf.Tensor, values: tf.Tensor, mask?: tf.Tensor): tf.Tensor {
  const [batch, heads, time, size] = queries.shape as [number, number, number, number]
  const count = Math.min(BLOCKS.most, Math.floor(time / BLOCKS.leastQueries))
  const attended = count > 1 ? inBlocks(queries, keys, values, count, mask) : attend(queries, keys, values, mask)
  return tf.reshape(tf.transpose(attended, [0, 2, 1, 3]), [batch * time, heads * size])
}

function inBlocks(queries: tf.Tensor, keys: tf.Tensor, values: tf.Tensor, count: number, mask?: tf.Tensor): tf.Tensor {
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
 * The queries are those of the last positions of the keys; the result has their shape. Each key and value serves `heads / groups` queries
 * (Ainslie et al. 2023, arXiv:2305.13245), which stand below each other in one product, so that nothing is repeated.
 */
function attend(queries: tf.Tensor, keys: tf.Tensor, values: tf.Tensor, mask?: tf.Tensor): tf.Tensor {
  const [batch, heads, count, size] = queries.shape as [number, number, number, number]
  const [, groups, time] = keys.shape as [number, number, number, number]
  const rows = (heads / groups) * count
  const scores = tf.mul(
    tf.matMul(tf.reshape(queries, [batch, groups, rows, size]), keys, false, true),
    1 / Math.sqrt(size),
  )
  const hidden = mask ? tf.slice(mask, [time - count, 0], [count, time]) : causalMask(count, time)
  const weights = tf.softmax(tf.add(tf.reshape(scores, [batch, heads, count, time]), hidden))
  return tf.reshape(tf.matMul(tf.reshape(weights, [batch, groups, rows, time]), values), queries.shape)
}

/** The last rows of the causal mask: 0 for a row's own and earlier positions, a large negative number for later ones. */
function causalMask(rows: number, time: number): tf.Tensor {
  const values = new Float32Array(rows * time)
  for (let row = 0; row < rows; row++) values.fill(-1e9, (row + 1) * time - (rows - 1 - row), (row + 1) * time)
  return tf.tensor2d(values, [rows, time])
}
