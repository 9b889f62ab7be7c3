import * as tf from '@tensorflow/tfjs-core'
import type { Matrix } from './description.ts'
import { normal } from './initialize.ts'
import { withAdapter } from './low-rank.ts'
import type { ModelParameter, NamedTensors } from './model.ts'

/**
 * Returns the parameters of a matrix without bias, [outputs, inputs] as in PyTorch.
 * @param widths the sizes of its groups of outputs, such as queries, keys and values. Each group has a tensor, or one
 * tensor has all.
 */
export function projections(
  { tensors, inputs, outputs }: Matrix,
  deviation: number,
  widths: readonly number[] = [outputs],
): Omit<ModelParameter, 'part'>[] {
  return tensors.map((name, i) => ({
    name,
    shape: [tensors.length > 1 ? widths[i]! : outputs, inputs],
    initialize: normal(deviation),
    matrices: 1,
    inputsAxis: 1,
  }))
}

/** Multiplies x by a matrix and its LoRA adapter, if any: [n, inputs] -> [n, width] for each group of outputs. */
export function project(p: NamedTensors, { tensors }: Matrix, x: tf.Tensor, widths?: number[]): tf.Tensor[] {
  const products = tensors.map(name =>
    withAdapter(p, name.replace(/\.weight$/, ''), x, tf.matMul(x, p[name]!, false, true)),
  )
  return widths && tensors.length === 1 ? tf.split(products[0]!, widths, 1) : products
}
