import * as tf from '@tensorflow/tfjs-core'
import { crossEntropy } from './layers.ts'
import type { Model, NamedTensors, Packing, SequenceModel } from './model.ts'

/**
 * Returns a transformer over one row of packed examples. Attention stays within each example, and the head, which is a
 * fifth of a small model, runs only where the loss counts. A batch's `weights` has 1 / n for each of the n real
 * targets, and 0 for padding.
 */
export function packedModel(model: SequenceModel, { tokens, targets }: { tokens: number; targets: number }): Model {
  const packing = ({ positions, mask, rows }: NamedTensors): Packing => ({
    positions: positions!,
    mask: mask!,
    rows: rows!,
  })
  const logits = (parameters: NamedTensors, batch: NamedTensors): tf.Tensor =>
    model.logits(parameters, batch.inputs!, packing(batch))
  return {
    parameters: model.parameters,
    frozen: model.frozen,
    inputs: () => [
      { name: 'inputs', shape: [1, tokens], dtype: 'int32' },
      { name: 'positions', shape: [tokens], dtype: 'int32' },
      { name: 'mask', shape: [tokens, tokens], dtype: 'float32' },
      { name: 'rows', shape: [targets], dtype: 'int32' },
      { name: 'targets', shape: [targets], dtype: 'int32' },
      { name: 'weights', shape: [targets], dtype: 'float32' },
    ],
    tokens: () => tokens,
    loss: (parameters, batch) =>
      model.packedLoss?.(parameters, batch, packing(batch)) ??
      crossEntropy(logits(parameters, batch), batch.targets!, batch.weights),
    evaluate(parameters, batch) {
      const predicted = logits(parameters, batch)
      const isRight = tf.cast(tf.equal(tf.argMax(predicted, -1), batch.targets!), 'float32')
      return {
        loss: crossEntropy(predicted, batch.targets!, batch.weights),
        accuracy: tf.sum(tf.mul(isRight, batch.weights!)),
      }
    },
  }
}
