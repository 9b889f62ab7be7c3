import * as tf from '@tensorflow/tfjs-core'
import { describeLlama } from './describe-llama.ts'
import type { BlockDescription } from './description.ts'
import { groupedAttentionLayer } from './grouped-attention.ts'
import { residualDeviations } from './initialize.ts'
import { gelu, overRows, swiglu } from './layers.ts'
import { type LlamaSettings, llamaSettings } from './llama-settings.ts'
import type { Layer, SequenceModel, SliceOf } from './model.ts'
import { modelFor } from './model-kind.ts'
import { project, projections } from './projection.ts'
import { sliceParameters } from './slices.ts'
import { transformerFrom } from './transformer-parts.ts'

export interface LlamaInit extends LlamaSettings {
  /** Tokens are in [0, vocabulary). */
  vocabulary: number
}

export const llamaModel = modelFor('text', llamaSettings, (settings, { vocabulary }) =>
  llama({ ...settings, vocabulary }),
)

/** Llama (Touvron et al. 2023) and its descendants: RoPE, RMSNorm, gated feed-forward layers and grouped-query attention. */
export function llama(init: LlamaInit): SequenceModel {
  const description = describeLlama(init, init.vocabulary)
  const deviations = residualDeviations(init)
  const model = transformerFrom(description, block => [
    slice => groupedAttentionLayer(description, block, deviations, slice),
    slice => gatedFeedForwardLayer(block, deviations, slice),
  ])
  return { ...model, separable: true }
}

/**
 * Returns a gated feed-forward layer (SwiGLU or GeGLU), [batch, time, width] -> the same shape. Under tensor
 * parallelism, a slice has some of its hidden units.
 * @param deviations the standard deviations of the initial weights of the projections from and to the residual stream
 */
function gatedFeedForwardLayer(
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
