import * as tf from '@tensorflow/tfjs-core'
import type { Graph } from '../engine/graph.ts'
import { type OptimizeInit, optimize } from '../engine/optimize.ts'
import { traceOrSurvey } from '../engine/survey.ts'

/**
 * The number of vocabulary tokens whose logits are computed at a time. It is not a multiple of 1,024, because
 * `padProducts` would copy such a matrix.
 */
export const VOCABULARY_CHUNK = 1536

export interface ChunkShape {
  /** The number of positions that predict a token. */
  count: number
  width: number
  /** The number of the head's rows in this chunk. */
  tokens: number
  /**
   * What the sweep tracks beside the softmax. `mix`, [count, width], is the sum of the head's rows, weighted as in
   * `sum`. `best`, [count], is the token with the largest logit.
   */
  tracks: 'mix' | 'best'
}

/**
 * Traces one step of an online softmax (Milakov & Gimelshein 2018, arXiv:1805.02867) over the rows `chunk` of the head,
 * which begin at token `first`. For each position the graph updates the largest logit `max`, the `sum` of exp(logit -
 * max), and `tracked`.
 */
export async function traceChunk({ count, width, tokens, tracks }: ChunkShape, init: OptimizeInit): Promise<Graph> {
  const shapes = {
    features: [count, width],
    chunk: [tokens, width],
    first: [],
    max: [count, 1],
    sum: [count, 1],
    tracked: [count, tracks === 'mix' ? width : 1],
  }
  const inputs = Object.entries(shapes).map(([name, shape]) => ({ name, shape, dtype: 'float32' as const }))
  const graph = await traceOrSurvey(inputs, tensors => {
    const { features, chunk, first, max, sum, tracked } = tensors as Record<keyof typeof shapes, tf.Tensor>
    const logits = tf.matMul(features, chunk, false, true)
    const nextMax = tf.maximum(max, tf.max(logits, -1, true))
    const powers = tf.exp(tf.sub(logits, nextMax))
    const added = tf.sum(powers, -1, true)
    const decay = tf.exp(tf.sub(max, nextMax))
    const best = (): tf.Tensor => tf.add(tf.cast(tf.reshape(tf.argMax(logits, -1), [count, 1]), 'float32'), first)
    return {
      nextMax,
      nextSum: tf.add(tf.mul(sum, decay), added),
      nextTracked:
        tracks === 'mix'
          ? tf.add(tf.mul(tracked, decay), tf.matMul(powers, chunk))
          : tf.where(tf.greater(nextMax, max), best(), tracked),
    }
  })
  return optimize(graph, init)
}
