import type { ParameterLayout } from '../../core/layout.ts'
import type { PlacedTensor } from '../engine/model-session.ts'
import type { AdapterChanges } from '../models/adapter-changes.ts'
import type { Matrix } from '../models/description.ts'
import { slotOf } from '../models/model-memory.ts'
import type { Network } from './network.ts'

/** The graph halves both products, see `AdaptedWeights`. */
const SCALE = 4

/** The two small matrices beside one of the network's: what it adds to the product with x is x A^T B^T. */
export interface Factors {
  /** Names of the graph's inputs. */
  readonly names: { readonly a: string; readonly b: string }
  readonly matrix: Matrix
  /** One adapter's for each tensor of the matrix, side by side. */
  readonly rank: number
  /** [sequences, rank, inputs] */
  readonly a: Float32Array
  /** [sequences, outputs, rank] */
  readonly b: Float32Array
}

/** What each sequence's adapter adds to the matrices of the blocks. */
export class AdapterMemory {
  readonly #layout: ParameterLayout
  readonly #rank: number
  readonly #factors: ReadonlyMap<Matrix, Factors>

  /** @param layout of the model's parameters @param rank the highest one of all adapters */
  constructor({ blocks }: Network, layout: ParameterLayout, sequences: number, rank: number) {
    const matrices = blocks.flatMap(({ attention, feedForward }) => [...attention, ...feedForward])
    this.#layout = layout
    this.#rank = rank
    this.#factors = new Map(matrices.map(matrix => [matrix, factorsOf(matrix, sequences, rank)]))
  }

  /** Undefined for a matrix outside of the blocks. */
  factors(matrix: Matrix): Factors | undefined {
    return this.#factors.get(matrix)
  }

  /** @param changes undefined for the model without an adapter */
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

  /** The graph's inputs for adjacent sequences. */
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

/** Writes a matrix between the columns of a wider one. @param into from the first value on that is written */
function writeColumns(into: Float32Array, width: number, values: Float32Array, columns: number): void {
  for (let i = 0, at = 0; i < values.length; at += width) {
    for (let column = 0; column < columns; column++) into[at + column] = SCALE * values[i++]!
  }
}
