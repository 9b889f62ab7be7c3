import * as tf from '@tensorflow/tfjs-core'

/**
 * Returns the mask that is added to the attention scores of the last `rows` queries among `time` positions.
 * @param mask a [time, time] mask to use in place of the causal one
 */
export const maskRows = (rows: number, time: number, mask?: tf.Tensor): tf.Tensor =>
  mask ? tf.slice(mask, [time - rows, 0], [rows, time]) : causalMask(rows, time)

/**
 * Returns the last rows of the causal mask: 0 for a row's own and earlier positions, and a large negative number for
 * later ones.
 */
function causalMask(rows: number, time: number): tf.Tensor {
  const values = new Float32Array(rows * time)
  for (let row = 0; row < rows; row++) values.fill(-1e9, (row + 1) * time - (rows - 1 - row), (row + 1) * time)
  return tf.tensor2d(values, [rows, time])
}
