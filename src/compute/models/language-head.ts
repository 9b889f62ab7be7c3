import * as tf from '@tensorflow/tfjs-core'
import { overRows } from './layers.ts'
import type { Layer, ModelParameter, ModelPart } from './model.ts'

interface LanguageHeadInit extends Pick<ModelPart, 'input'> {
  norm: Layer
  /** [vocabulary, width] */
  weight: Omit<ModelParameter, 'part'>
  /** Whether the weight is the token embedding's, and so belongs to another part. */
  tied: boolean
}

/**
 * A head that computes norm(x) weight^T and nothing else. Block-wise training relies on that to take the vocabulary in
 * chunks.
 */
export type LanguageHead = ModelPart & Pick<LanguageHeadInit, 'norm' | 'weight'>

export const isLanguageHead = (part: ModelPart): part is LanguageHead => 'weight' in part

/** Returns the last part of a language model, [batch, time, width] -> logits [batch, time, vocabulary]. */
export const languageHead = ({ input, norm, weight, tied }: LanguageHeadInit): LanguageHead => ({
  name: 'head',
  parameters: [...norm.parameters, ...(tied ? [] : [weight])],
  borrowed: tied ? [weight.name] : [],
  input,
  norm,
  weight,
  run(p, x, _training, packing) {
    const needed = packing ? tf.gather(tf.reshape(x, x.shape.slice(1)), packing.rows) : x
    return overRows(norm.run(p, needed), rows => tf.matMul(rows, p[weight.name]!, false, true))
  },
})
