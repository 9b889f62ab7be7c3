import * as tf from '@tensorflow/tfjs-core'
import { causalAttention } from './causal-attention.ts'
import { innerUnits } from './inner-units.ts'
import { overRows } from './layers.ts'
import type { Layer, SliceOf } from './model.ts'
import { unitsOf } from './slices.ts'

interface AttentionInit {
  width: number
  heads: number
  /** The size of an attention head. */
  size: number
  /** The standard deviations of the initial weights of the two projections. */
  deviations: readonly [into: number, out: number]
}

/**
 * Returns GPT-2's causal self-attention, [batch, time, width] -> the same shape. Under tensor parallelism, a slice has
 * some of the heads.
 * @param name the prefix of its tensors' names, such as `h.3.attn`
 */
export function attentionLayer(init: AttentionInit, name: string, slice: SliceOf): Layer {
  const { width, heads, size, deviations } = init
  const [from, to] = unitsOf(heads, slice)
  const layer = innerUnits([`${name}.c_attn`, `${name}.c_proj`], {
    width,
    units: heads * size,
    own: [from * size, to * size],
    groups: 3,
    deviations,
  })
  return {
    parameters: layer.parameters,
    run: (p, x, _training, packing) => {
      const [batch, time] = x.shape as [number, number]
      const shape = [batch, time, to - from, size] as const
      return overRows(x, rows => layer.run(p, rows, qkv => causalAttention(...headsOf(qkv, shape), packing?.mask)))
    },
  }
}

/**
 * Separates queries, keys and values that lie side by side: [batch * time, 3 * heads * size] -> each [batch, heads,
 * time, size].
 */
function headsOf(
  qkv: tf.Tensor,
  [batch, time, heads, size]: readonly [batch: number, time: number, heads: number, size: number],
): [tf.Tensor, tf.Tensor, tf.Tensor] {
  const apart = tf.transpose(tf.reshape(qkv, [batch, time, 3, heads, size]), [2, 0, 3, 1, 4])
  return tf.split(apart, 3, 0).map(part => tf.reshape(part, [batch, heads, time, size])) as [
    tf.Tensor,
    tf.Tensor,
    tf.Tensor,
  ]
}
