import type { ModelWriter } from '../engine/onnx/model-writer.ts'
import type { Matrix } from '../models/description.ts'
import { type ModelMemory, slotOf, tensorOf } from '../models/model-memory.ts'
import { BLOCK, type CodeBits } from './weight-blocks.ts'

/** How a graph reads the parameters of a model. */
export interface GraphWeights {
  /** Whether each row of a product has the same bits however many rows are computed at once. */
  readonly roundsAlike: boolean
  /** Adds a gain or bias to the graph, and returns its name there. */
  vector(writer: ModelWriter, tensor: string): string
  /** Adds the product of x with a matrix to the graph, [..., inputs] -> [..., outputs], and returns its name. */
  multiply(writer: ModelWriter, x: string, matrix: Matrix): string
}

/** The memory of an input that stays the same in every run. */
export interface BoundInput {
  values: Float32Array
  shape: readonly number[]
}

/** Reads float32 parameters in place: the next run sees any change to them, and nothing is copied. */
export class LiveWeights implements GraphWeights {
  readonly roundsAlike = false
  /** The parameters as inputs of the graph, by name. Every run needs them. */
  readonly inputs = new Map<string, BoundInput>()
  readonly #memory: ModelMemory

  constructor(memory: ModelMemory) {
    this.#memory = memory
  }

  vector(writer: ModelWriter, tensor: string): string {
    const values = tensorOf(this.#memory, tensor)
    return this.#bind(writer, tensor, { values, shape: [values.length] })
  }

  multiply(writer: ModelWriter, x: string, matrix: Matrix): string {
    const { inputs, outputs, transposed, bias } = matrix
    const shape = transposed ? [outputs, inputs] : [inputs, outputs]
    const weight = this.#bind(writer, nameOf(matrix), { values: valuesOf(this.#memory, matrix), shape })
    const product = transposed
      ? writer.add('FusedMatMul', [x, weight], { transB: 1 })
      : writer.add('MatMul', [x, weight])
    return bias === undefined ? product : writer.add('Add', [product, this.vector(writer, bias)])
  }

  #bind(writer: ModelWriter, name: string, input: BoundInput): string {
    if (!this.inputs.has(name)) writer.input(name, 'float32', input.shape)
    this.inputs.set(name, input)
    return name
  }
}

/**
 * Adds the product with a matrix of `WeightBlocks` to the graph, and returns its name.
 * @param factors the names of the input, the codes and the scales
 */
export function blockProduct(
  writer: ModelWriter,
  weights: GraphWeights,
  factors: readonly string[],
  { inputs: K, outputs: N, bias }: Matrix,
  bits: CodeBits,
): string {
  const added = bias === undefined ? [] : ['', '', weights.vector(writer, bias)]
  // Accuracy level 4 lets the kernel round the activations to int8 too, which makes it several times faster.
  return writer.add('MatMulNBits', [...factors, ...added], { K, N, bits, block_size: BLOCK, accuracy_level: 4 })
}

export const nameOf = ({ tensors }: Matrix): string => tensors.join('+')

/** Returns one view of all tensors of a matrix, which must be adjacent in the layout. */
export function valuesOf({ layout, parameters }: ModelMemory, { tensors }: Matrix): Float32Array {
  const slots = tensors.map(name => slotOf(layout, name))
  const apart = slots.find((slot, i) => i > 0 && slots[i - 1]!.offset + slots[i - 1]!.length !== slot.offset)
  if (apart) throw new RangeError(`Expected ${tensors.join(', ')} one after the other in the layout`)
  return parameters.subarray(slots[0]!.offset, slots.at(-1)!.offset + slots.at(-1)!.length)
}
