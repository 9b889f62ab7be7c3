import * as tf from '@tensorflow/tfjs-core'
import { causalAttention } from './causal-attention.ts'
import { type BlockDescription, qkvWidths, type TransformerDescription } from './description.ts'
import { zeros } from './initialize.ts'
import { overRows } from './layers.ts'
import { linearWith } from './linear-with.ts'
import type { Layer, Packing, SliceOf } from './model.ts'
import { normLayer } from './norm-layer.ts'
import { project, projections } from './projection.ts'
import { type Rotary, rotaryTables } from './rotary-tables.ts'
import { sliceParameters } from './slices.ts'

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

/**
 * Returns causal grouped-query attention, [batch, time, width] -> the same shape. Under tensor parallelism, a slice has
 * some of the key-value heads, with the query heads that they serve.
 * @param deviations the standard deviations of the initial weights of the projections from and to the residual stream
 */
export function groupedAttentionLayer(
  { headSize, norm }: TransformerDescription,
  block: BlockDescription,
  deviations: readonly [into: number, out: number],
  slice: SliceOf,
): Layer {
  const { keyValueHeads, qkvBiases = [], qkNorm } = block
  const [into, out] = block.attention
  const widths = qkvWidths(block, headSize)
  const biases = qkvBiases.map((name, i) => ({ name, shape: [widths[i]!], initialize: zeros }))
  const normWidth = (i: number): number => (qkNorm?.over === 'head' ? headSize : widths[i]!)
  const norms = qkNorm?.names.map((name, i) => normLayer(name, { norm, width: normWidth(i) })) ?? []
  return {
    parameters: [
      ...sliceParameters([...projections(into, deviations[0], widths), ...biases], 0, keyValueHeads, slice),
      ...norms.flatMap(({ parameters }) => parameters),
      ...sliceParameters(projections(out, deviations[1]), 1, keyValueHeads, slice),
    ],
    run: (p, x, _training, packing) => {
      const [batch, time] = x.shape as [number, number]
      return overRows(x, rows => {
        const heads = project(p, into, rows, widths).map((product, i) => {
          const biased = biases[i] ? tf.add(product, p[biases[i].name]!) : product
          const units = norms[i]?.run(p, tf.reshape(biased, [-1, normWidth(i)])) ?? biased
          return tf.transpose(tf.reshape(units, [batch, time, -1, headSize]), [0, 2, 1, 3])
        })
        return project(p, out, attend(heads, block, packing))[0]!
      })
    },
  }
}

/** @param heads queries, keys and values, each [batch, heads, time, size] */
function attend(
  heads: readonly tf.Tensor[],
  { rotary, scale, window }: BlockDescription,
  packing?: Packing,
): tf.Tensor {
  const [queries, keys, values] = heads as [tf.Tensor, tf.Tensor, tf.Tensor]
  const [time, size] = queries.shape.slice(2) as [number, number]
  const placed = (x: tf.Tensor): tf.Tensor => (rotary ? rotate(x, rotary, packing?.positions) : x)
  // `causalAttention` divides by sqrt(size).
  const scaled = scale ? tf.mul(queries, scale * Math.sqrt(size)) : queries
  const mask = window && window < time ? windowMask(time, window, packing) : packing?.mask
  return causalAttention(placed(scaled), placed(keys), values, mask)
}

/** Hides later tokens and those beyond the window. Packed examples may share a prefix, so distances come from their positions. */
function windowMask(time: number, window: number, packing?: Packing): tf.Tensor {
  const positions = packing ? tf.cast(packing.positions, 'float32') : tf.range(0, time)
  const distances = tf.sub(tf.reshape(positions, [time, 1]), tf.reshape(positions, [1, time]))
  const hidden = (condition: tf.Tensor): tf.Tensor => tf.mul(tf.cast(condition, 'float32'), -1e9)
  return tf.add(packing?.mask ?? hidden(tf.less(distances, 0)), hidden(tf.greaterEqual(distances, window)))
}
