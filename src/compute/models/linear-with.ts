import * as tf from '@tensorflow/tfjs-core'

type Linear = (x: tf.Tensor, constants: readonly tf.Tensor[]) => tf.Tensor

/**
 * Applies a function that is linear in x, with `backward` as its gradient. tfjs would derive a gradient with more
 * operations, and follow the constants back to where they came from, which may have no gradient.
 */
export const linearWith = (x: tf.Tensor, constants: tf.Tensor[], forward: Linear, backward: Linear): tf.Tensor =>
  tf.customGrad((...args: unknown[]) => {
    const [input, save] = args as [tf.Tensor, tf.GradSaveFunc]
    save(constants)
    return { value: forward(input, constants), gradFunc: (dy: tf.Tensor, saved: tf.Tensor[]) => backward(dy, saved) }
  })(x)
