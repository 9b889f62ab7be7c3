import * as tf from '@tensorflow/tfjs-core'
import type { Measured } from './model.ts'

/** Computes x W + b: [n, in] x [in, out] + [out]. */
export function linear(x: tf.Tensor, weight: tf.Tensor, bias: tf.Tensor): tf.Tensor {
  return tf.add(tf.matMul(x, weight), bias)
}

/** Applies a function of rows, [n, in] -> [n, out], to the last axis of x: [..., in] -> [..., out]. */
export function overRows(x: tf.Tensor, run: (rows: tf.Tensor) => tf.Tensor): tf.Tensor {
  const rows = run(tf.reshape(x, [-1, x.shape.at(-1)!]))
  return tf.reshape(rows, [...x.shape.slice(0, -1), rows.shape[1]!])
}

const epsilon = 1e-5

/**
 * Layer normalisation over the last axis of [n, width] (Ba et al. 2016, arXiv:1607.06450), with a custom gradient: the
 * one that tfjs derives makes several times as many passes over the activations.
 */
export function layerNorm(x: tf.Tensor, gain: tf.Tensor, bias: tf.Tensor): tf.Tensor {
  return tf.add(tf.mul(normalize(x), gain), bias)
}

/**
 * Computes (x - mean) / deviation for each row. For result y and deviation s, dx = (dy - mean(dy) - y mean(dy y)) / s.
 */
const normalize = (x: tf.Tensor): tf.Tensor =>
  tf.customGrad((...args: unknown[]) => {
    const [input, save] = args as [tf.Tensor, tf.GradSaveFunc]
    const centred = tf.sub(input, tf.mean(input, -1, true))
    const scale = tf.rsqrt(tf.add(tf.mean(tf.square(centred), -1, true), epsilon))
    const value = tf.mul(centred, scale)
    save([value, scale])
    const gradFunc = (dy: tf.Tensor, saved: tf.Tensor[]) => {
      const [y, s] = saved as [tf.Tensor, tf.Tensor]
      const along = tf.mean(tf.mul(dy, y), -1, true)
      return tf.mul(tf.sub(tf.sub(dy, tf.mean(dy, -1, true)), tf.mul(y, along)), s)
    }
    return { value, gradFunc }
  })(x)

/** Root mean square normalisation over the last axis of [n, width] (Zhang & Sennrich 2019, arXiv:1910.07467). */
export function rmsNorm(x: tf.Tensor, gain: tf.Tensor, epsilon: number): tf.Tensor {
  return tf.mul(scaled(x, epsilon), gain)
}

/** Computes x / s with the root mean square s of each row. For result y, dx = (dy - y mean(dy y)) / s. */
const scaled = (x: tf.Tensor, epsilon: number): tf.Tensor =>
  tf.customGrad((...args: unknown[]) => {
    const [input, save] = args as [tf.Tensor, tf.GradSaveFunc]
    const scale = tf.rsqrt(tf.add(tf.mean(tf.square(input), -1, true), epsilon))
    const value = tf.mul(input, scale)
    save([value, scale])
    const gradFunc = (dy: tf.Tensor, saved: tf.Tensor[]) => {
      const [y, s] = saved as [tf.Tensor, tf.Tensor]
      return tf.mul(tf.sub(dy, tf.mul(y, tf.mean(tf.mul(dy, y), -1, true))), s)
    }
    return { value, gradFunc }
  })(x)

const linearTerm = 2 * Math.sqrt(2 / Math.PI)
const cubicTerm = 0.044715 * linearTerm

/**
 * GELU with the tanh approximation (Hendrycks & Gimpel 2016, arXiv:1606.08415), as in GPT-2. 0.5 (1 + tanh(u)) is
 * sigmoid(2u), so y = x s with s = sigmoid(x p), p = a + b x^2. Its derivative is s + x s (1 - s) (3p - 2a), which is
 * 3 s (1/3 + (x - y) (p - 2a/3)). This makes half as many passes over the widest activations as the gradient that tfjs
 * derives. It is computed with y, so that the backward pass needs one value in place of three.
 */
export const gelu = (x: tf.Tensor): tf.Tensor =>
  tf.customGrad((...args: unknown[]) => {
    const [input, save] = args as [tf.Tensor, tf.GradSaveFunc]
    const slope = tf.add(tf.mul(tf.square(input), cubicTerm), linearTerm)
    const gate = tf.sigmoid(tf.mul(input, slope))
    const value = tf.mul(input, gate)
    const bend = tf.mul(tf.sub(input, value), tf.sub(slope, (2 / 3) * linearTerm))
    save([tf.mul(gate, tf.add(bend, 1 / 3))])
    return { value, gradFunc: (dy: tf.Tensor, [third]: tf.Tensor[]) => tf.mul(tf.mul(dy, 3), third!) }
  })(x)

/**
 * SwiGLU (Shazeer 2020, arXiv:2002.05202): units times swish(gate) = gate s with s = sigmoid(gate). The custom gradient is units (s + w (1
 * - s)) and w, with w = gate s.
 */
export const swiglu = (gate: tf.Tensor, units: tf.Tensor): tf.Tensor =>
  tf.customGrad((...args: unknown[]) => {
    const [g, u, save] = args as [tf.Tensor, tf.Tensor, tf.GradSaveFunc]
    const sigmoid = tf.sigmoid(g)
    const swish = tf.mul(g, sigmoid)
    save([u, sigmoid, swish])
    const gradFunc = (dy: tf.Tensor, saved: tf.Tensor[]) => {
      const [v, s, w] = saved as [tf.Tensor, tf.Tensor, tf.Tensor]
      const slope = tf.add(w, tf.mul(s, tf.sub(1, w)))
      return [tf.mul(tf.mul(dy, v), slope), tf.mul(dy, w)]
    }
    return { value: tf.mul(swish, u), gradFunc }
  })(gate, units)

/**
 * Returns the mean of -log softmax(logits)[target], in nats: logits [n, classes], targets int32 [n]. The custom
 * gradient, (softmax - one-hot) / n, needs fewer arrays of the size of the logits than that of tfjs. With a large
 * vocabulary, these are the largest arrays of the model.
 * @param weights the weight of each row, [n], with the sum 1. @default equal weights
 */
export function crossEntropy(logits: tf.Tensor, targets: tf.Tensor, weights?: tf.Tensor): tf.Scalar {
  const [rows, classes] = logits.shape as [number, number]
  const mean = tf.customGrad((...args: unknown[]) => {
    const [input, save] = args as [tf.Tensor, tf.GradSaveFunc]
    const normalizer = tf.logSumExp(input, -1, true)
    const places = tf.add(tf.range(0, rows * classes, classes, 'int32'), targets)
    const picked = tf.gather(tf.reshape(input, [-1]), places)
    save([input, normalizer, targets, ...(weights ? [tf.reshape(weights, [rows, 1])] : [])])
    const gradFunc = (dy: tf.Tensor, saved: tf.Tensor[]) => {
      const [x, z, at, share = 1 / rows] = saved as [tf.Tensor, tf.Tensor, tf.Tensor, tf.Tensor?]
      const marks = tf.oneHot(at, classes, 1, 0, 'float32') // first, so that the engine can fuse all that follows
      const probabilities = tf.exp(tf.sub(x, z))
      return tf.mul(tf.sub(probabilities, marks), tf.mul(dy, share))
    }
    if (weights) return { value: tf.sum(tf.mul(tf.sub(tf.reshape(normalizer, [rows]), picked), weights)), gradFunc }
    return { value: tf.mul(tf.sub(tf.sum(normalizer), tf.sum(picked)), 1 / rows), gradFunc }
  })
  return mean(logits) as tf.Scalar
}

/**
 * Returns the mean of -sum(softmax(expected) log softmax(logits)), in nats: both are [n, classes]. `expected` gets no
 * gradient, and that of the logits is the difference of the two softmaxes / n.
 * @param weights the weight of each row, [n], with the sum 1. @default equal weights
 */
export function softCrossEntropy(logits: tf.Tensor, expected: tf.Tensor, weights?: tf.Tensor): tf.Scalar {
  const [rows] = logits.shape as [number]
  const probabilities = tf.exp(tf.sub(expected, tf.logSumExp(expected, -1, true)))
  const mean = tf.customGrad((...args: unknown[]) => {
    const [input, save] = args as [tf.Tensor, tf.GradSaveFunc]
    const normalizer = tf.logSumExp(input, -1, true)
    save([input, normalizer, probabilities, ...(weights ? [tf.reshape(weights, [rows, 1])] : [])])
    const gradFunc = (dy: tf.Tensor, saved: tf.Tensor[]) => {
      const [x, z, wanted, share = 1 / rows] = saved as [tf.Tensor, tf.Tensor, tf.Tensor, tf.Tensor?]
      return tf.mul(tf.sub(tf.exp(tf.sub(x, z)), wanted), tf.mul(dy, share))
    }
    if (weights) {
      const losses = tf.sub(tf.reshape(normalizer, [rows]), tf.sum(tf.mul(probabilities, input), -1))
      return { value: tf.sum(tf.mul(losses, weights)), gradFunc }
    }
    return { value: tf.mul(tf.sub(tf.sum(normalizer), tf.sum(tf.mul(probabilities, input))), 1 / rows), gradFunc }
  })
  return mean(logits) as tf.Scalar
}

/** Returns the share of rows in which the target has the largest logit: logits [n, classes], targets int32 [n]. */
export function accuracy(logits: tf.Tensor, targets: tf.Tensor): tf.Scalar {
  return tf.mean(tf.cast(tf.equal(tf.argMax(logits, -1), targets), 'float32')) as tf.Scalar
}

/** Returns the loss and metrics of a classifier. */
export function classification(logits: tf.Tensor, targets: tf.Tensor): Measured {
  return { loss: crossEntropy(logits, targets), accuracy: accuracy(logits, targets) }
}
