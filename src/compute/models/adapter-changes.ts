import { MurmurError } from '../../core/errors.ts'
import { createArena } from '../../core/vectors/arena.ts'
import { addScaled } from '../../core/vectors/vector.ts'
import { type AdapterSettings, adaptedLayers } from './adapter.ts'
import type { Model } from './model.ts'

/** What an adapter adds to one matrix of its base: B A, [outputs, inputs]. */
interface LowRankChange {
  rank: number
  inputs: number
  outputs: number
  /** [rank, inputs] */
  a: Float32Array
  /** [outputs, rank], already scaled by `alpha / rank`. */
  b: Float32Array
  /** Whether the base's matrix is stored as [inputs, outputs], and not as [outputs, inputs]. */
  isInputsFirst: boolean
}

/** A LoRA adapter, as its change to each of the base's matrices, by the matrix's name. */
export type AdapterChanges = ReadonlyMap<string, LowRankChange>

/**
 * Returns what a LoRA adapter adds to each matrix of its base.
 * @param values the adapter's own tensors, by name
 * @throws MurmurError `MODEL_MISMATCH` if they do not fit the base
 */
export function adapterChanges(
  base: Pick<Model, 'parameters'>,
  { rank, alpha, targets }: AdapterSettings,
  values: ReadonlyMap<string, Float32Array>,
): AdapterChanges {
  const valuesOf = (name: string, length: number): Float32Array => {
    const found = values.get(name)
    if (found?.length === length) return found
    const message = `Expected ${length} values of ${name} in the adapter, as its base needs, found ${found?.length ?? 'none'}`
    throw new MurmurError({
      code: 'MODEL_MISMATCH',
      message,
      details: { name, expected: length, found: found?.length },
    })
  }
  return new Map(
    adaptedLayers(base, targets).map(({ a, b, weight, inputs, outputs, isInputsFirst }) => {
      const scaled = valuesOf(b, outputs * rank).map(value => (value * alpha) / rank)
      return [weight, { rank, inputs, outputs, a: valuesOf(a, rank * inputs), b: scaled, isInputsFirst }]
    }),
  )
}

/** Working memory for `addChange`. It lies in an arena, where `addScaled` has SIMD loops. */
let scratch: Float32Array = new Float32Array(0)

/** Adds B A to a matrix in place. It goes row by row, so that each row is read and written once. */
export function addChange(matrix: Float32Array, { rank, inputs, outputs, a, b, isInputsFirst }: LowRankChange): void {
  const [rows, columns] = isInputsFirst ? [inputs, outputs] : [outputs, inputs]
  const [left, right] = isInputsFirst ? [transposed(a, rank), transposed(b, outputs)] : [b, a]
  if (scratch.length < (rank + 1) * columns) scratch = createArena().floats((rank + 1) * columns)
  scratch.set(right, columns)
  const [sum, ...terms] = Array.from({ length: rank + 1 }, (_, i) => scratch.subarray(i * columns, (i + 1) * columns))
  for (let row = 0; row < rows; row++) {
    sum!.set(matrix.subarray(row * columns, (row + 1) * columns))
    for (let i = 0; i < rank; i++) addScaled(sum!, terms[i]!, left[row * rank + i]!)
    matrix.set(sum!, row * columns)
  }
}

/** Transposes a matrix: [rows, columns] -> [columns, rows]. */
function transposed(values: Float32Array, rows: number): Float32Array {
  const columns = values.length / rows
  const result = new Float32Array(values.length)
  for (let row = 0; row < rows; row++) {
    for (let column = 0; column < columns; column++) result[column * rows + row] = values[row * columns + column]!
  }
  return result
}
