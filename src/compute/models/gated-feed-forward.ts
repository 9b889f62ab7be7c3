import * as tf from '@tensorflow/tfjs-core'
import type { BlockDescription } from './description.ts'
import { gelu, overRows, swiglu } from './layers.ts'
import type { Layer, SliceOf } from './model.ts'
import { project, projections } from './projection.ts'
import { sliceParameters } from './slices.ts'

/**
 * Returns a gated feed-forward layer (SwiGLU or GeGLU), [batch, time, width] -> the same shape. Under tensor
 * parallelism, a slice has some of its hidden units.
 * @param deviations the standard deviations of the initial weights of the projections from and to the residual stream
 */
export function gatedFeedForwardLayer(
  { feedForward: [into, out], activation }: BlockDescription,
  deviations: readonly [into: number, out: number],
  slice: SliceOf,
): Layer {
  const units = out.inputs
  return {
    parameters: [
      ...sliceParameters(projections(into, deviations[0], [units, units]), 0, units, slice),
      ...sliceParameters(projections(out, deviations[1]), 1, units, slice),
    ],
    run: (p, x) =>
      overRows(x, rows => {
        const [gates, values] = project(p, into, rows, [units, units]) as [tf.Tensor, tf.Tensor]
        return project(p, out, activation === 'geglu' ? tf.mul(gelu(gates), values) : swiglu(gates, values))[0]!
      }),
  }
}
