import type { ModelWriter } from '../engine/onnx/model-writer.ts'
import type { Matrix } from '../models/description.ts'
import type { AdapterMemory } from './adapter-memory.ts'
import type { GraphWeights } from './graph-weights.ts'

/**
 * The attributes of a product that is halved. ONNX Runtime rounds a single row differently from several, except in
 * products with a factor. `AdapterMemory` scales its matrices to make up for the factor.
 */
const HALF = { alpha: { float: 0.5 }, transB: 1 }

/**
 * Adds each sequence's own LoRA adapter to a model's weights, so that sequences with different adapters can be computed
 * in one batch.
 */
export class AdaptedWeights implements GraphWeights {
  readonly roundsAlike: boolean
  readonly #weights: GraphWeights
  readonly #adapters: AdapterMemory

  constructor(weights: GraphWeights, adapters: AdapterMemory) {
    this.roundsAlike = weights.roundsAlike
    this.#weights = weights
    this.#adapters = adapters
  }

  vector(writer: ModelWriter, tensor: string): string {
    return this.#weights.vector(writer, tensor)
  }

  multiply(writer: ModelWriter, x: string, matrix: Matrix): string {
    const product = this.#weights.multiply(writer, x, matrix)
    const factors = this.#adapters.factors(matrix)
    if (!factors) return product
    const { names, rank } = factors
    const a = writer.input(names.a, 'float32', ['sequences', rank, matrix.inputs])
    const b = writer.input(names.b, 'float32', ['sequences', matrix.outputs, rank])
    const added = writer.add('FusedMatMul', [writer.add('FusedMatMul', [x, a], HALF), b], HALF)
    return writer.add('Add', [product, added])
  }
}
