import type { ParameterLayout } from '../../core/model/layout.ts'
import type { ModelWriter } from '../engine/onnx/model-writer.ts'
import type { Matrix } from '../models/description.ts'
import { type ModelMemory, tensorOf } from '../models/model-memory.ts'
import { blockProduct, type GraphWeights, nameOf } from './graph-weights.ts'
import type { Network } from './network.ts'
import { BLOCK, type CodeBits } from './weight-blocks.ts'

/** A file with a network's token embedding in float16, followed by its matrices as `WeightBlocks`. */
export interface WeightsFile {
  folder: string
  name: string
  /** The layout of the whole model. */
  layout: ParameterLayout
}

interface ByteRange {
  offset: number
  length: number
}

interface PlacedMatrix {
  bits: CodeBits
  codes: ByteRange
  scales: ByteRange
}

const ALIGNMENT = 64

/**
 * The most outputs in one piece of the head. The head is cut up because the runtime holds a matrix twice while it
 * repacks it.
 */
const HEAD_ROWS = 16_384

/** Computes where each matrix lies in a `WeightsFile`, which therefore needs no header, and the file's size. */
export function placeWeights(
  { blocks, head, vocabulary, width }: Network,
  wanted: CodeBits,
): { matrices: ReadonlyMap<Matrix, PlacedMatrix>; bytes: number } {
  let bytes = Float16Array.BYTES_PER_ELEMENT * vocabulary * width
  const take = (length: number): ByteRange => {
    const offset = Math.ceil(bytes / ALIGNMENT) * ALIGNMENT
    bytes = offset + length
    return { offset, length }
  }
  const matrices = new Map<Matrix, PlacedMatrix>()
  for (const matrix of [...blocks.flatMap(({ attention, feedForward }) => [...attention, ...feedForward]), head]) {
    const { inputs, outputs, leastBits: bits = wanted } = matrix
    const count = outputs * Math.ceil(inputs / BLOCK)
    matrices.set(matrix, { bits, codes: take((count * BLOCK * bits) / 8), scales: take(4 * count) })
  }
  return { matrices, bytes }
}

/** Lets ONNX Runtime read the matrices from a `WeightsFile` one at a time, so that they are in memory only once. */
export class FileWeights implements GraphWeights {
  readonly roundsAlike: boolean
  readonly #location: string
  readonly #matrices: ReadonlyMap<Matrix, PlacedMatrix>
  readonly #head: Matrix
  readonly #vectors: ModelMemory

  constructor(file: WeightsFile, network: Network, vectors: ModelMemory, bits: CodeBits) {
    this.roundsAlike = bits === 8
    this.#location = file.name
    this.#matrices = placeWeights(network, bits).matrices
    this.#head = network.head
    this.#vectors = vectors
  }

  vector(writer: ModelWriter, tensor: string): string {
    return writer.constant(tensor, tensorOf(this.#vectors, tensor))
  }

  multiply(writer: ModelWriter, x: string, matrix: Matrix): string {
    if (matrix !== this.#head) return this.#multiplyRows(writer, x, matrix, 0, matrix.outputs)
    const products: string[] = []
    for (let first = 0; first < matrix.outputs; first += HEAD_ROWS)
      products.push(this.#multiplyRows(writer, x, matrix, first, Math.min(HEAD_ROWS, matrix.outputs - first)))
    return writer.add('Concat', products, { axis: -1 })
  }

  #multiplyRows(writer: ModelWriter, x: string, matrix: Matrix, first: number, outputs: number): string {
    const { bits, codes, scales } = this.#matrices.get(matrix)!
    const name = `${nameOf(matrix)}.${first}`
    const blocks = Math.ceil(matrix.inputs / BLOCK)
    const rowsOf = ({ offset, length }: ByteRange): ByteRange & { location: string } => {
      const rowBytes = length / matrix.outputs
      return { location: this.#location, offset: offset + first * rowBytes, length: outputs * rowBytes }
    }
    const weight = [
      writer.external(`${name}.codes`, 'uint8', [outputs, blocks, (BLOCK * bits) / 8], rowsOf(codes)),
      writer.external(`${name}.scales`, 'float32', [outputs * blocks], rowsOf(scales)),
    ]
    return blockProduct(writer, this, [x, ...weight], { ...matrix, outputs }, bits)
  }
}
