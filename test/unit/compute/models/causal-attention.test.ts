import * as tf from '@tensorflow/tfjs-core'
import '@tensorflow/tfjs-backend-cpu'
import test from 'ava'
import { registerGradients } from '../../../../src/compute/engine/tfjs-gradients.ts'
import { causalAttention } from '../../../../src/compute/models/causal-attention.ts'

const [HEADS, GROUPS, SIZE] = [4, 2, 2]

/** With all scores, and keys and values repeated for each head. */
const reference: typeof causalAttention = (queries, keys, values, mask) => {
  const [batch, , time] = queries.shape as [number, number, number]
  const repeated = (x: tf.Tensor) =>
    tf.concat(
      tf.split(x, GROUPS, 1).flatMap(group => [group, group]),
      1,
    )
  const later = tf.cast(tf.greater(tf.range(0, time), tf.reshape(tf.range(0, time), [time, 1])), 'float32')
  const scores = tf.matMul(tf.div(queries, Math.sqrt(SIZE)), repeated(keys), false, true)
  const attended = tf.matMul(tf.softmax(tf.add(scores, mask ?? tf.mul(later, -1e9))), repeated(values))
  return tf.reshape(tf.transpose(attended, [0, 2, 1, 3]), [batch * time, HEADS * SIZE])
}

for (const [kind, batch, time, window] of [
  ['blocks', 2, 197],
  ['tiles', 2, 523],
  ['masked tiles', 1, 1031, 200],
] as const) {
  test(`${kind} of unequal length have the result and the gradients of the whole sequence`, async t => {
    await registerGradients()
    const inputs = [HEADS, GROUPS, GROUPS].map((heads, i) =>
      tf.randomNormal([batch, heads, time, SIZE], 0, 1, 'float32', i + 1),
    )
    const dy = tf.randomNormal([batch * time, HEADS * SIZE], 0, 1, 'float32', 4)
    const mask = window && tf.mul(tf.sub(tf.linalg.bandPart(tf.ones([time, time]), window, 0), 1), 1e9)
    const [found, expected] = [causalAttention, reference].map(attention => {
      const { value, grads } = tf.valueAndGrads((q, k, v) => attention(q!, k!, v!, mask))(inputs, dy)
      return [value, ...grads]
    })
    for (const [i, tensor] of found!.entries())
      t.true(tf.max(tf.abs(tf.sub(tensor, expected![i]!))).dataSync()[0]! < 1e-4)
  })
}
