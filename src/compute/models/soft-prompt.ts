import * as tf from '@tensorflow/tfjs-core'
import type { TensorSpec } from '../../core/model/layout.ts'
import { sharedFloats } from '../../core/vectors/parameters.ts'
import type { Model, ModelPart, NamedTensors, Packing } from './model.ts'

/** The one tensor of prompt tuning, [virtual tokens, width], under PEFT's name. Its rows stand in for rows of the token table. */
export const SOFT_PROMPT = 'prompt_embeddings'

/** A trained soft prompt. Its values are shared, so that a decoder's thread can follow a trainer. */
export interface SoftPrompt {
  virtualTokens: number
  values: Float32Array<SharedArrayBuffer>
}

export function promptSpec({ parameters: [table] }: Pick<Model, 'parameters'>, virtualTokens: number): TensorSpec {
  return { name: SOFT_PROMPT, part: table!.part, shape: table!.shape.with(0, virtualTokens) }
}

export function emptySoftPrompt(base: Pick<Model, 'parameters'>, virtualTokens: number): SoftPrompt {
  return { virtualTokens, values: sharedFloats(virtualTokens * promptSpec(base, virtualTokens).shape[1]!) }
}

/** Puts the soft prompt, where the parameters hold one, in front of each sequence of embeddings, [batch, time, width]. */
export function withSoftPrompt(p: NamedTensors, embeddings: tf.Tensor): tf.Tensor {
  const prompt = p[SOFT_PROMPT]
  if (!prompt) return embeddings
  return tf.concat([tf.add(tf.zeros([embeddings.shape[0]!, 1, 1]), prompt), embeddings], 1)
}

/**
 * Returns a transformer's parts for use behind a soft prompt. Only the residual stream is longer: tokens, packing and
 * logits are those of the text.
 */
export function promptedParts(parts: readonly ModelPart[], virtualTokens: number): ModelPart[] {
  return parts.map(part => ({
    ...part,
    run: (p, x, training, packing) =>
      part === parts.at(-1)
        ? part.run(
            p,
            tf.slice(x, [0, virtualTokens, 0], x.shape.with(1, x.shape[1]! - virtualTokens)),
            training,
            packing,
          )
        : part.run(p, x, training, packing && promptedPacking(packing, virtualTokens)),
  }))
}

/** Extends a packing by a soft prompt of `count` tokens. All examples of the row attend to one copy of the prompt. */
function promptedPacking({ positions, mask, rows }: Packing, count: number): Packing {
  const length = count + positions.size
  const causal = new Float32Array(count * length).map((_, i) => (i % length > i / length ? -1e9 : 0))
  return {
    positions: tf.concat([tf.range(0, count, 1, 'int32'), tf.add(positions, tf.scalar(count, 'int32'))]),
    mask: tf.concat([tf.tensor2d(causal, [count, length]), tf.concat([tf.zeros([positions.size, count]), mask], 1)]),
    rows,
  }
}

// This file imports only types, so that a decoder's thread does not load TensorFlow.js.
