import type { GraphBuilder } from '../builder.ts'
import type { Value } from '../graph.ts'
import { UntraceableError } from '../untraceable.ts'
import { elementwiseKernels } from './elementwise.ts'
import { type KernelAttributes, type KernelRules, scalarLike } from './rule.ts'

/** The kernels of the activations of tfjs's fused kernels, by tfjs's names. */
const kernelOf: Readonly<Record<string, string>> = {
  elu: 'Elu',
  leakyrelu: 'LeakyRelu',
  linear: 'Identity',
  prelu: 'Prelu',
  relu: 'Relu',
  relu6: 'Relu6',
  sigmoid: 'Sigmoid',
}

type FusedInputs = Readonly<Record<string, Value | undefined>>

/** Adds the bias and applies the activation of a fused kernel. */
export function finish(build: GraphBuilder, x: Value, inputs: FusedInputs, attributes: KernelAttributes): Value {
  const { bias, preluActivationWeights: alpha } = inputs
  const kernel = kernelOf[String(attributes.activation ?? 'linear')]
  if (!kernel) throw new UntraceableError(`fused activation ${attributes.activation}`)
  const sum = bias ? build.add('Add', [x, bias]) : x
  const operands = { x: sum, ...(alpha && { alpha }) }
  return elementwiseKernels[kernel]!(build, operands, { alpha: attributes.leakyreluAlpha }) as Value
}

/** The rules that translate tfjs's kernels for normalization into graph nodes when a model is traced. */
export const normalizationKernels: KernelRules = {
  FusedBatchNorm: (build, { x, mean, variance, offset, scale }, { varianceEpsilon }) => {
    const deviation = build.add('Sqrt', [build.add('Add', [variance!, scalarLike(build, Number(varianceEpsilon), x!)])])
    const inverse = build.add('Reciprocal', [deviation])
    const slope = scale ? build.add('Mul', [inverse, scale]) : inverse
    const scaled = build.add('Mul', [build.add('Sub', [x!, mean!]), slope])
    return offset ? build.add('Add', [scaled, offset]) : scaled
  },
}
