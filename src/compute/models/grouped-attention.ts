import * as tf from '@tensorflow/tfjs-core'
import { causalAttention } from './causal-attention.ts'
import { overRows } from './layers.ts'
import type { Layer, SliceOf } from './model.ts'
import { project, projection } from './projection.ts'
import { rotate } from './rotary.ts'
import { cutParameter, unitsOf } from './slices.ts'

interface GroupedAttentionInit {
  width: number
  /** Of the queries. */
  heads: number
  /** Of the keys and of the values: each serves equally many heads of the queries. */
  keyValueHeads: number
  /** Units of a head. */
  size: number
  rotaryBase: number
  /** Of the initial weights of the projections from and to the residual stream. */
  deviations: readonly [into: number, out: number]
}

/**
 * Causal self-attention with rotary positions, [batch, time, width] -> the same shape. A slice has some of the keys' heads, with the
 * queries that they serve.
 * @param name of its tensors, such as `model.layers.3.self_attn`
 */
export function groupedAttentionLayer(init: GroupedAttentionInit, name: string, slice: SliceOf): Layer {
  const { width, heads, keyValueHeads, size, rotaryBase, deviations } = init
  const [into, out] = deviations
  const [from, to] = unitsOf(keyValueHeads, slice)
  const own = (scale: number) => [from * scale, to * scale] as const
  const shared = own(size)
  const queries = own((heads / keyValueHeads) * size)
  return {
    parameters: [
      cutParameter(projection(`${name}.q_proj`, [heads * size, width], into), 0, queries),
      cutParameter(projection(`${name}.k_proj`, [keyValueHeads * size, width], into), 0, shared),
      cutParameter(projection(`${name}.v_proj`, [keyValueHeads * size, width], into), 0, shared),
      cutParameter(projection(`${name}.o_proj`, [width, heads * size], out), 1, queries),
    ],
    run: (p, x, _training, packing) => {
      const [batch, time] = x.shape as [number, number]
      return overRows(x, rows => {
        const [q, k, v] = ['q', 'k', 'v'].map(letter => {
          const units = project(p, `${name}.${letter}_proj`, rows)
          return tf.transpose(tf.reshape(units, [batch, time, -1, size]), [0, 2, 1, 3])
        })
        const { positions, mask } = packing ?? {}
        const attended = causalAttention(rotate(q!, rotaryBase, positions), rotate(k!, rotaryBase, positions), v!, mask)
        return project(p, `${name}.o_proj`, attended)
      })
    },
  }
}
