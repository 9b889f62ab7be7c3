import { type Tensor, valueAndGrads } from '@tensorflow/tfjs-core'
import type { ParameterLayout } from '../../../core/model/layout.ts'
import type { InputSpec, NamedTensors } from '../../models/model.ts'
import type { Graph } from '../graph.ts'
import { batchInput, batchOf, gradientName, parameterInputs, parametersOf } from '../signature.ts'
import { traceOrSurvey } from '../survey.ts'
import { registerGradients } from '../tfjs-gradients.ts'

/** Names of a joint graph's outputs and of its gradient input, in the namespace of `signature.ts`. */
export const OUTPUT = 'output'
export const OUTPUT_GRADIENT = 'output-gradient'
export const INPUT_GRADIENT = 'input-gradient'

/** A function of parameters and a batch. Its gradients are those of the layout's tensors and of `inputs`, if that holds floats. */
export interface Differentiable {
  layout: ParameterLayout
  inputs: readonly InputSpec[]
  /** The shape of the result: [] for a loss. */
  outputShape: readonly number[]
  run(parameters: NamedTensors, batch: NamedTensors): Tensor
}

/**
 * Traces a function together with its gradients: (parameters, batch, gradient of the output) -> (output, gradients).
 * For a loss, the gradient of the output is 1, and so is not an input.
 */
export async function jointGraph({ layout, inputs, outputShape, run }: Differentiable): Promise<Graph> {
  await registerGradients()
  const isLoss = outputShape.length === 0
  const names = layout.tensors.map(({ name }) => name)
  const follows = inputs.some(({ name, dtype }) => name === 'inputs' && dtype === 'float32')
  const declared = [
    ...parameterInputs(layout),
    ...inputs.map(batchInput),
    ...(isLoss ? [] : [{ name: OUTPUT_GRADIENT, shape: outputShape, dtype: 'float32' as const }]),
  ]
  return await traceOrSurvey(declared, tensors => {
    const batch = batchOf(tensors, inputs)
    const compute = (...values: Tensor[]) =>
      run(Object.fromEntries(names.map((name, i) => [name, values[i]!])), {
        ...batch,
        ...(follows && { inputs: values[names.length]! }),
      })
    const parameters = parametersOf(tensors, layout)
    const values = [...names.map(name => parameters[name]!), ...(follows ? [batch.inputs!] : [])]
    const { value, grads } = valueAndGrads(compute)(values, tensors[OUTPUT_GRADIENT])
    return {
      [OUTPUT]: value,
      ...Object.fromEntries(names.map((name, i) => [gradientName(name), grads[i]!])),
      ...(follows && { [INPUT_GRADIENT]: grads[names.length]! }),
    }
  })
}
