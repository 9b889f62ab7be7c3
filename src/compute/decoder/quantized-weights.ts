import type { ModelWriter } from '../engine/onnx/model-writer.ts'
import type { Matrix } from '../models/description.ts'
import { type ModelMemory, tensorOf } from '../models/model-memory.ts'
import { blockProduct, type GraphWeights, nameOf, valuesOf } from './graph-weights.ts'
import { type CodeBits, quantize } from './weight-blocks.ts'

/** Writes the parameters into the graph as constants, with the matrices quantized to blocks of integers. */
export class QuantizedWeights implements GraphWeights {
  readonly roundsAlike: boolean
  readonly #memory: ModelMemory
  readonly #bits: CodeBits

  constructor(memory: ModelMemory, bits: CodeBits) {
    this.roundsAlike = bits === 8
    this.#memory = memory
    this.#bits = bits
  }

  vector(writer: ModelWriter, tensor: string): string {
    return writer.constant(tensor, tensorOf(this.#memory, tensor))
  }

  multiply(writer: ModelWriter, x: string, matrix: Matrix): string {
    const { leastBits: bits = this.#bits } = matrix
    const name = nameOf(matrix)
    const { codes, scales, shape } = quantize(valuesOf(this.#memory, matrix), matrix, bits)
    const weight = [writer.constant(`${name}.codes`, codes, shape), writer.constant(`${name}.scales`, scales)]
    return blockProduct(writer, this, [x, ...weight], matrix, bits)
  }
}
