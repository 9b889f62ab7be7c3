import * as tf from '@tensorflow/tfjs-core'
import { heParameters } from './initialize.ts'
import { linear } from './layers.ts'
import type { ModelPart } from './model.ts'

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
