import { div, mul, type Scalar, type Tensor, valueAndGrads } from '@tensorflow/tfjs-core'

/** Name of the input that scales the loss before a backward pass in float16. */
export const lossScaleName = 'lossScale'

/**
 * Computes `loss` of `values` and its gradient with respect to each of them.
 * @param lossScale scalar that multiplies the loss before the backward pass; the gradients are divided by it afterwards
 */
export function lossAndGradients(
  loss: (...values: Tensor[]) => Scalar,
  values: Tensor[],
  lossScale: Tensor | undefined,
): { loss: Tensor; gradients: Tensor[] } {
  if (!lossScale) {
    const { value, grads } = valueAndGrads(loss)(values)
    return { loss: value, gradients: grads }
  }
  const { value, grads } = valueAndGrads((...each: Tensor[]): Scalar => mul(loss(...each), lossScale))(values)
  return { loss: div(value, lossScale), gradients: grads.map(gradient => div(gradient, lossScale)) }
}
