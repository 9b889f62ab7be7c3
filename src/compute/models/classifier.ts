import * as tf from '@tensorflow/tfjs-core'
import { heParameters } from './initialize.ts'
import { classification, crossEntropy, linear } from './layers.ts'
import type { Model, ModelPart, NamedTensors, Packing, PartTraining } from './model.ts'

/**
 * Returns dense layers with ReLU between them. Each is a part of the model: `layers-0`, `layers-1`...
 * @param shape the shape of one example, which the first layer flattens
 * @param sizes the number of outputs of each layer
 */
export function denseLayers(shape: readonly number[], sizes: readonly number[]): ModelPart[] {
  const inputs = [shape.reduce((product, size) => product * size, 1), ...sizes]
  return sizes.map((size, i) => ({
    name: `layers-${i}`,
    parameters: heParameters(`layers.${i}`, [inputs[i]!, size], i < sizes.length - 1 ? 1 : undefined),
    input: { shape: i === 0 ? shape : [inputs[i]!], dtype: 'float32' },
    run(p, x) {
      const out = linear(tf.reshape(x, [x.shape[0]!, -1]), p[`layers.${i}.weight`]!, p[`layers.${i}.bias`]!)
      return i < sizes.length - 1 ? tf.relu(out) : out
    },
  }))
}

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
