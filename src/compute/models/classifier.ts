import * as tf from '@tensorflow/tfjs-core'
import { classification, crossEntropy } from './layers.ts'
import type { Model, ModelPart, NamedTensors, Packing, PartTraining } from './model.ts'

export interface ClassifierInit {
  /** The model's parts, in data-flow order. */
  parts: readonly ModelPart[]
  /** Shape of one example's targets: [] for a single class, [context] for one class per position. */
  targets: readonly number[]
}

/**
 * Composes parts into a model that predicts classes, with the cross-entropy as its loss. Batches hold `inputs`, [batch,
 * ...input of the first part], and `targets`, int32 [batch, ...targets].
 */
export function classifier({ parts, targets }: ClassifierInit): Model & Required<Pick<Model, 'logits'>> {
  const logits = (parameters: NamedTensors, inputs: tf.Tensor, training?: PartTraining, packing?: Packing) =>
    parts.reduce((x, part) => part.run(parameters, x, training, packing), inputs)
  /** Returns logits [n, classes] and targets [n], with one row for each prediction. */
  const predictions = (parameters: NamedTensors, batch: NamedTensors, training?: PartTraining) => {
    const all = logits(parameters, batch.inputs!, training)
    return [tf.reshape(all, [-1, all.shape.at(-1)!]), tf.reshape(batch.targets!, [-1])] as const
  }
  return {
    parts,
    parameters: parts.flatMap(({ name, parameters }) => parameters.map(each => ({ part: name, ...each }))),
    inputs: batchSize => [
      { name: 'inputs', shape: [batchSize, ...parts[0]!.input.shape], dtype: parts[0]!.input.dtype },
      { name: 'targets', shape: [batchSize, ...targets], dtype: 'int32' },
    ],
    tokens: batchSize => targets.reduce((product, size) => product * size, batchSize),
    loss: (parameters, batch, trains) => {
      const penalties: tf.Scalar[] = []
      const loss = crossEntropy(...predictions(parameters, batch, { penalties, trains }))
      return penalties.reduce((sum, penalty) => tf.add(sum, penalty), loss)
    },
    evaluate: (parameters, batch) => classification(...predictions(parameters, batch)),
    logits: (parameters, inputs, packing?: Packing) => logits(parameters, inputs, undefined, packing),
  }
}
