import * as tf from '@tensorflow/tfjs-core'
import { causalAttention } from './causal-attention.ts'
import { innerUnits } from './inner-units.ts'
import { overRows } from './layers.ts'
import type { Layer, SliceOf } from './model.ts'
import { unitsOf } from './slices.ts'

interface AttentionInit {
  width: number
  heads: number
  /** Units of a head. */
  size: number
  /** Of the initial weights of its two projections. */
  deviations: readonly [into: number, out: number]
}

/**
 * Causal self-attention of each sequence, [batch, time, width] -> the same shape. A slice has some of the heads.
 * @param name of its tensors, such as `h.3.attn`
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

/** Queries, keys and values side by side, [batch time, 3 heads size] -> each [batch, heads, time, size]. */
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
