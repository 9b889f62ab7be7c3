import type { ParameterLayout } from '../../core/model/layout.ts'
import type { PlacedTensor } from '../engine/model-session.ts'
import type { AdapterChanges } from '../models/adapter-changes.ts'
import type { Matrix } from '../models/description.ts'
import { slotOf } from '../models/model-memory.ts'
import type { Network } from './network.ts'

/** The factor on B, which makes up for the graph halving both products: see `AdaptedWeights`. */
const SCALE = 4

/** The LoRA matrices A and B for one matrix of the network. They add x A^T B^T to its product with x. */
export interface Factors {
  /** The names of A and B among the graph's inputs. */
  readonly names: { readonly a: string; readonly b: string }
  readonly matrix: Matrix
  /** The total rank: one adapter's rank for each tensor of the matrix, side by side. */
  readonly rank: number
  /** [sequences, rank, inputs] */
  readonly a: Float32Array
  /** [sequences, outputs, rank] */
  readonly b: Float32Array
}

/** Holds the LoRA matrices of each sequence in a decoder's batch, in the layout that the graph reads. */
export class AdapterMemory {
  readonly #layout: ParameterLayout
  readonly #rank: number
  readonly #factors: ReadonlyMap<Matrix, Factors>

  /**
   * @param layout the layout of the model's parameters
   * @param rank the highest rank of all adapters
   */
  constructor({ blocks }: Network, layout: ParameterLayout, sequences: number, rank: number) {
    const matrices = blocks.flatMap(({ attention, feedForward }) => [...attention, ...feedForward])
    this.#layout = layout
    this.#rank = rank
    this.#factors = new Map(matrices.map(matrix => [matrix, factorsOf(matrix, sequences, rank)]))
  }

  /** Returns the LoRA matrices for a matrix, or undefined if it is outside the blocks. */
  factors(matrix: Matrix): Factors | undefined {
    return this.#factors.get(matrix)
  }

  /**
   * Gives a sequence an adapter.
   * @param changes the adapter, or undefined for the model without one
   */
  set(sequence: number, changes: AdapterChanges | undefined): void {
    for (const { matrix, rank, a, b } of this.#factors.values()) {
      const { inputs, outputs, tensors } = matrix
      const own = {
        a: a.subarray(sequence * rank * inputs, (sequence + 1) * rank * inputs).fill(0),
        b: b.subarray(sequence * rank * outputs, (sequence + 1) * rank * outputs).fill(0),
      }
      let output = 0
      for (const [i, name] of tensors.entries()) {
        const change = changes?.get(name)
        if (change) {
          own.a.set(change.a, i * this.#rank * inputs)
          writeColumns(own.b.subarray(output * rank + i * this.#rank), rank, change.b, change.rank)
        }
        output += slotOf(this.#layout, name).length / inputs
      }
    }
  }

  /** Returns the graph's inputs for `count` adjacent sequences from `first` on. */
  of(first: number, count: number): [name: string, tensor: PlacedTensor][] {
    return [...this.#factors.values()].flatMap(({ names, matrix: { inputs, outputs }, rank, a, b }) => {
      const part = (values: Float32Array, ...shape: [number, number]): PlacedTensor => {
        const length = shape[0] * shape[1]
        return { values: values.subarray(first * length, (first + count) * length), shape: [count, ...shape] }
      }
      return [
        [names.a, part(a, rank, inputs)],
        [names.b, part(b, outputs, rank)],
      ]
    })
  }
}

function factorsOf(matrix: Matrix, sequences: number, adapterRank: number): Factors {
  const rank = matrix.tensors.length * adapterRank
  const names = { a: `${matrix.tensors[0]}-a`, b: `${matrix.tensors[0]}-b` }
  const floats = (length: number) => new Float32Array(sequences * rank * length)
  return { names, matrix, rank, a: floats(matrix.inputs), b: floats(matrix.outputs) }
}

/**
 * Writes a matrix, times `SCALE`, into some columns of a wider one.
 * @param into the wider matrix, from the first value that is written on
 */
function writeColumns(into: Float32Array, width: number, values: Float32Array, columns: number): void {
  for (let i = 0, at = 0; i < values.length; at += width) {
    for (let column = 0; column < columns; column++) into[at + column] = SCALE * values[i++]!
  }
}
