import * as tf from '@tensorflow/tfjs-core'
import { linearWith } from './linear-with.ts'
import { type Rotary, rotaryTables } from './rotary-tables.ts'

/**
 * Applies RoPE: rotates queries or keys, [..., time, size], by angles that grow with their position, so that their
 * products depend on distances alone (Su et al. 2021, arXiv:2104.09864). Unit i and unit i + size / 2 are a pair, as in
 * Hugging Face's `rotate_half`.
 * @param positions each token's position, int32 [time], below `time`. @default 0, 1, 2, ...
 */
export function rotate(x: tf.Tensor, rotary: Rotary, positions?: tf.Tensor): tf.Tensor {
  const [time, size] = x.shape.slice(-2) as [number, number]
  if (rotary.size < size) {
    const [turned, rest] = tf.split(x, [rotary.size, size - rotary.size], x.rank - 1)
    return tf.concat([rotate(turned!, rotary, positions), rest!], x.rank - 1)
  }
  const tables = rotaryTables(time, rotary).map(table => tf.tensor2d(table, [time, size / 2]))
  const [cosines, sines] = tables as [tf.Tensor, tf.Tensor]
  const parts = (turned: tf.Tensor, [c, s]: readonly tf.Tensor[]) =>
    [tf.mul(turned, c!), tf.mul(swapped(turned), s!)] as const
  return linearWith(
    x,
    [tf.concat([cosines, cosines], -1), tf.concat([tf.neg(sines), sines], -1)].map(table =>
      positions ? tf.gather(table, positions) : table,
    ),
    (rows, factors) => tf.add(...parts(rows, factors)),
    (dy, factors) => tf.sub(...parts(dy, factors)), // the gradient rotates back by the same angle
  )
}

/** Swaps the two halves of the last axis. */
const swapped = (x: tf.Tensor): tf.Tensor => tf.concat(tf.split(x, 2, -1).toReversed(), -1)
