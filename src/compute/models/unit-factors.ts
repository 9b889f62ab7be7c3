import * as tf from '@tensorflow/tfjs-core'
import { ones } from './initialize.ts'
import type { Model, NamedTensors } from './model.ts'
import type { ModelMemory } from './model-memory.ts'

/** A tensor that consists of equal pieces along an axis, one for each unit. */
export interface UnitsOfTensor {
  name: string
  axis: number
  units: number
}

/**
 * Returns a model whose only trained parameters are a factor on each unit of some tensors, while the original weights
 * are frozen. At a factor of 1, its derivative is the sum of weight x gradient over the unit, by which pruning ranks
 * units.
 * @param length the number of tokens in a sequence
 */
export function withUnitFactors(
  model: Model,
  frozen: ModelMemory,
  tensors: readonly UnitsOfTensor[],
  length: number,
): Model {
  const factored = (p: NamedTensors): NamedTensors => ({
    ...p,
    ...Object.fromEntries(tensors.map(tensor => [tensor.name, scaled(p[tensor.name]!, p[nameOf(tensor)]!, tensor)])),
  })
  return {
    frozen,
    parameters: tensors.map(tensor => ({
      name: nameOf(tensor),
      shape: [tensor.units],
      part: 'factors',
      initialize: ones,
    })),
    inputs: batch => ['inputs', 'targets'].map(name => ({ name, shape: [batch, length], dtype: 'int32' as const })),
    tokens: batch => batch * length,
    loss: (p, batch) => model.loss(factored(p), batch),
    evaluate: (p, batch) => model.evaluate(factored(p), batch),
  }
}

const nameOf = ({ name }: UnitsOfTensor): string => `factors of ${name}`

function scaled(weight: tf.Tensor, factors: tf.Tensor, { axis, units }: UnitsOfTensor): tf.Tensor {
  const apart = weight.shape.toSpliced(axis, 1, units, weight.shape[axis]! / units)
  const along = apart.map((_, i) => (i === axis ? units : 1))
  return tf.reshape(tf.mul(tf.reshape(weight, apart), tf.reshape(factors, along)), weight.shape)
}
