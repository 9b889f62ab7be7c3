import * as tf from '@tensorflow/tfjs-core'
import '@tensorflow/tfjs-backend-cpu'
import test from 'ava'
import { registerGradients } from '../../../../src/compute/engine/tfjs-gradients.ts'
import { rotate } from '../../../../src/compute/models/grouped-attention.ts'
import { crossEntropy, gelu, layerNorm, rmsNorm, swiglu } from '../../../../src/compute/models/layers.ts'
import { random } from '../../../../src/core/math/random.ts'

test.before(async () => {
  await registerGradients()
  await tf.setBackend('cpu')
})

const r = random('layers')
const normals = (shape: number[]) =>
  tf.tensor(
    Float32Array.from({ length: tf.util.sizeFromShape(shape) }, () => r.normal()),
    shape,
  )

function close(actual: tf.Tensor, expected: tf.Tensor, tolerance = 1e-5): boolean {
  return tf.max(tf.abs(tf.sub(actual, expected))).dataSync()[0]! <= tolerance * tf.max(tf.abs(expected)).dataSync()[0]!
}

/** Gradients of a weighted sum of both versions agree: the hand-written one and the one tfjs derives. */
function sameGradients(t: { true(value: boolean): void }, inputs: tf.Tensor[], a: Layer, b: Layer): void {
  const weights = normals(a(...inputs).shape)
  const gradients = (layer: Layer) => tf.grads((...xs) => tf.sum(tf.mul(layer(...xs), weights)))(inputs)
  const expected = gradients(b)
  for (const [i, gradient] of gradients(a).entries()) t.true(close(gradient, expected[i]!))
}

type Layer = (...xs: tf.Tensor[]) => tf.Tensor

test('gelu and its gradient match the tanh approximation', t => {
  const plain: Layer = x => {
    const u = tf.mul(Math.sqrt(2 / Math.PI), tf.add(x!, tf.mul(0.044715, tf.pow(x!, 3))))
    return tf.mul(tf.mul(0.5, x!), tf.add(1, tf.tanh(u)))
  }
  const x = tf.mul(normals([5, 6]), 3)
  t.true(close(gelu(x), plain(x)))
  sameGradients(t, [x], x => gelu(x!), plain)
})

test('layerNorm normalises rows, and its gradient matches the one that tfjs derives', t => {
  const plain: Layer = (x, gain, bias) => {
    const { mean, variance } = tf.moments(x!, -1, true)
    return tf.add(tf.mul(tf.div(tf.sub(x!, mean), tf.sqrt(tf.add(variance, 1e-5))), gain!), bias!)
  }
  const inputs = [tf.add(tf.mul(normals([4, 9]), 2), 3), normals([9]), normals([9])]
  t.true(close(layerNorm(inputs[0]!, inputs[1]!, inputs[2]!), plain(...inputs)))
  sameGradients(t, inputs, (x, gain, bias) => layerNorm(x!, gain!, bias!), plain)
})

test('rmsNorm divides rows by their root mean square, and its gradient matches the one that tfjs derives', t => {
  const plain: Layer = (x, gain) => tf.mul(tf.div(x!, tf.sqrt(tf.add(tf.mean(tf.square(x!), -1, true), 0.01))), gain!)
  const inputs = [tf.add(tf.mul(normals([4, 9]), 2), 3), normals([9])]
  t.true(close(rmsNorm(inputs[0]!, inputs[1]!, 0.01), plain(...inputs)))
  sameGradients(t, inputs, (x, gain) => rmsNorm(x!, gain!, 0.01), plain)
})

test('swiglu and its gradients match those that tfjs derives', t => {
  const plain: Layer = (gate, units) => tf.mul(tf.div(gate!, tf.add(1, tf.exp(tf.neg(gate!)))), units!)
  const inputs = [tf.mul(normals([5, 6]), 3), normals([5, 6])]
  t.true(close(swiglu(inputs[0]!, inputs[1]!), plain(...inputs)))
  sameGradients(t, inputs, (gate, units) => swiglu(gate!, units!), plain)
})

test('rotate turns pairs of units by their position, and its gradient matches the one that tfjs derives', t => {
  const [time, size, base] = [3, 4, 100]
  const angles = tf.tensor2d(Array.from({ length: time }, (_, i) => [i, i / Math.sqrt(base)]))
  const plain: Layer = x => {
    const [left, right] = tf.split(x!, 2, -1) as [tf.Tensor, tf.Tensor]
    const [c, s] = [tf.cos(angles), tf.sin(angles)]
    return tf.concat([tf.sub(tf.mul(left, c), tf.mul(right, s)), tf.add(tf.mul(right, c), tf.mul(left, s))], -1)
  }
  const x = normals([2, time, size])
  t.true(close(rotate(x, { base, size: x.shape.at(-1)! }), plain(x)))
  sameGradients(t, [x], x => rotate(x!, { base, size: x!.shape.at(-1)! }), plain)
})

test('crossEntropy is the mean of -log softmax at the targets, and does not overflow', t => {
  const logits = [
    [1, 2, 3],
    [1000, 0, -1000],
  ]
  const targets = [0, 1]
  const expected = (Math.log(1 + Math.E + Math.E ** 2) + 1000) / 2
  t.true(Math.abs(crossEntropy(tf.tensor2d(logits), tf.tensor1d(targets, 'int32')).dataSync()[0]! - expected) < 1e-3)
})
