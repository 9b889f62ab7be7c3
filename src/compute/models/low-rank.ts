import * as tf from '@tensorflow/tfjs-core'
import type { NamedTensors } from './model.ts'

/**
 * Returns the names of a layer's two LoRA matrices, as in Hugging Face's PEFT: A, [rank, inputs], and B, [outputs,
 * rank].
 */
export const adapterNames = (layer: string): readonly [a: string, b: string] => [
  `${layer}.lora_A.weight`,
  `${layer}.lora_B.weight`,
]

/**
 * Adds a layer's LoRA term to its output y for the input x, [n, inputs]: y + x A^T B^T (Hu et al. 2021). Returns y
 * unchanged if the parameters hold no adapter for the layer.
 */
export function withAdapter(p: NamedTensors, layer: string, x: tf.Tensor, y: tf.Tensor): tf.Tensor {
  const [a, b] = adapterNames(layer).map(name => p[name])
  return a && b ? tf.add(y, tf.matMul(tf.matMul(x, a, false, true), b, false, true)) : y
}
