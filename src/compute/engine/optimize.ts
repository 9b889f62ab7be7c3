import type { Precision, TracedBackend } from './engine.ts'
import type { Graph } from './graph.ts'
import { mergeSubexpressions } from './passes/common-subexpressions.ts'
import { foldConstants } from './passes/constant-folding.ts'
import { fuseBiases } from './passes/convolution-biases.ts'
import { removeDeadCode } from './passes/dead-code.ts'
import { recognizeDropout } from './passes/dropout.ts'
import { evenStacks } from './passes/even-stacks.ts'
import { expandRandom } from './passes/expand-random.ts'
import { castProducts } from './passes/half-products.ts'
import { orderScatters } from './passes/ordered-scatters.ts'
import { padProducts } from './passes/padded-products.ts'
import { splitTransposes } from './passes/plain-operators.ts'
import { selectReluGradients } from './passes/rectifiers.ts'
import type { Pass } from './passes/rewrite.ts'
import { simplify } from './passes/simplify.ts'
import { fuseTransposes, transposeLeftFactors, transposeLeftStacks } from './passes/transposed-products.ts'
import { sliceWideSplits } from './passes/wide-splits.ts'
import { verify } from './verify.ts'

/** Passes in their order. Each keeps the results of the graph. */
const passes: readonly Pass[] = [
  removeDeadCode,
  recognizeDropout,
  expandRandom,
  foldConstants,
  simplify,
  mergeSubexpressions,
  selectReluGradients,
  fuseBiases,
  fuseTransposes,
  removeDeadCode,
]

export interface OptimizeInit {
  /** The execution provider that will run the graph. @default 'cpu' */
  backend?: TracedBackend
  /** Number of threads that will run the graph. @default 1 */
  threads?: number
  /** @default 'float32' */
  precision?: Precision
  /** Whether to use only operators of ai.onnx, for other runtimes. @default false */
  plain?: boolean
}

/** Runs every pass over a traced graph, and verifies the graph before and after each. */
export function optimize(graph: Graph, init: OptimizeInit = {}): Graph {
  const { backend = 'cpu', threads = 1, precision = 'float32', plain = false } = init
  const all = [
    ...passes,
    // The WebGPU provider has no kernel for products of transposed factors: they would run on the CPU.
    ...(plain || backend === 'webgpu' ? [splitTransposes, mergeSubexpressions] : []),
    ...(backend === 'webgpu' ? [sliceWideSplits] : []),
    ...(backend === 'cpu' && !plain ? [padProducts, transposeLeftFactors] : []),
    // onnxruntime transposes on one thread, but shares a stack of products among all.
    ...(backend === 'cpu' && !plain && threads === 1 ? [transposeLeftStacks] : []),
    ...(threads > 1 && backend === 'cpu' ? [orderScatters, evenStacks(threads)] : []),
    // Two products often read the same tensor, which needs only one cast.
    ...(precision === 'mixed' ? [castProducts, mergeSubexpressions] : []),
  ]
  return all.reduce((current, pass) => verify(pass(current), pass.name), verify(graph, 'the trace'))
}
