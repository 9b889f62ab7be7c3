import { simdFor } from '../../core/vectors/arena.ts'
import { addScaled, blend, dotProduct, sumOfSquares } from '../../core/vectors/vector.ts'

// Row-major matrices. Every site derives the same bits from the same sums, so each loop here rounds exactly as its SIMD form does.

const { fround } = Math

/** Terms of a product that are added in one pass, so that their rows stay in the cache. */
const DEPTH = 32

/** A row that orthogonalization shortens to this share of its squared norm is only rounding error. */
const DEPENDENT = 1e-6

/** Computes `target += a * b`, or the same with the transpose of `a`. `columns` is the width of `target` and `b`. */
export function addProduct(
  target: Float32Array,
  a: Float32Array,
  b: Float32Array,
  { columns, isTransposed = false }: { columns: number; isTransposed?: boolean },
): void {
  const [rows, depth] = [target.length / columns, b.length / columns]
  const [byRow, byTerm] = isTransposed ? [1, rows] : [depth, 1]
  const loops = simdFor(0, target, a, b)?.loops
  const pass = Math.max(DEPTH, Math.floor((DEPTH * 256) / columns))
  for (let k = 0; loops && k < depth; k += pass) {
    const [from, terms] = [a.byteOffset + 4 * k * byTerm, Math.min(pass, depth - k)]
    loops.addProduct(target.byteOffset, rows, columns, from, byRow, byTerm, b.byteOffset + 4 * k * columns, terms)
  }
  for (let i = 0; !loops && i < rows; i++)
    for (let k = 0; k < depth; k++) {
      const factor = a[i * byRow + k * byTerm]!
      for (let j = 0; j < columns; j++) target[i * columns + j]! += fround(factor * b[k * columns + j]!)
    }
}

/** Rounds a rank up to a width for which `addProduct` is fast. */
export const padded = (rank: number): number => 4 * Math.ceil(rank / 4)

/**
 * Computes `target = a * transpose(b)`, where `a` has few rows.
 * @param scratch room for `padded(rows of a)` times the sum of the rows and columns of `b`
 */
export function multiplyTransposed(
  target: Float32Array,
  a: Float32Array,
  b: Float32Array,
  { columns, scratch }: { columns: number; scratch: Float32Array },
): void {
  const [rank, rows] = [a.length / columns, b.length / columns]
  const width = padded(rank)
  const both = scratch.subarray(0, width * (columns + rows)).fill(0)
  const [factor, product] = [both.subarray(0, width * columns), both.subarray(width * columns)]
  for (let k = 0; k < rank; k++) for (let j = 0; j < columns; j++) factor[j * width + k] = a[k * columns + j]!
  addProduct(product, b, factor, { columns: width })
  for (let k = 0; k < rank; k++) for (let i = 0; i < rows; i++) target[k * rows + i] = product[i * width + k]!
}

/** Makes the rows orthonormal by modified Gram-Schmidt. A row that depends on the earlier ones becomes zero. */
export function orthonormalizeRows(matrix: Float32Array, columns: number): void {
  const basis: Float32Array[] = []
  for (let at = 0; at < matrix.length; at += columns) {
    const row = matrix.subarray(at, at + columns)
    const before = sumOfSquares(row)
    for (const earlier of basis) addScaled(row, earlier, -dotProduct(row, earlier))
    const after = sumOfSquares(row)
    blend(row, after > DEPENDENT * before ? Math.min(1e38, 1 / Math.sqrt(after)) : 0, row, 0)
    basis.push(row)
  }
}

/**
 * Multiplies each value by its column's and its row's factor.
 * @param factors one for each column, then one for each row
 */
export function scaleRowsAndColumns(matrix: Float32Array, columns: number, factors: Float32Array): void {
  const [rows, loops] = [matrix.length / columns, simdFor(0, matrix, factors)?.loops]
  loops?.scaleRowsAndColumns(matrix.byteOffset, rows, columns, factors.byteOffset)
  for (let i = 0; !loops && i < rows; i++)
    for (let j = 0; j < columns; j++) matrix[i * columns + j]! *= fround(factors[j]! * factors[columns + i]!)
}

/** Adds the squares of each column, then those of each row, to `sums`. */
export function addSquares(matrix: Float32Array, columns: number, sums: Float32Array): void {
  const [rows, loops] = [matrix.length / columns, simdFor(0, matrix, sums)?.loops]
  loops?.addSquares(matrix.byteOffset, rows, columns, sums.byteOffset)
  const lanes = new Float32Array(4)
  for (let i = 0; !loops && i < rows; i++) {
    lanes.fill(0)
    for (let j = 0; j < columns; j++) {
      const square = fround(matrix[i * columns + j]! * matrix[i * columns + j]!)
      sums[j]! += square
      lanes[j < (columns & ~3) ? j % 4 : 0]! += square
    }
    for (const lane of lanes) sums[columns + i]! += lane
  }
}
