import { random } from '../../core/math/random.ts'
import { blend } from '../../core/vectors/vector.ts'
import { Scale, type Summand } from '../sums/scaled-mean.ts'
import { addProduct, addSquares, multiplyTransposed, orthonormalizeRows, scaleRowsAndColumns } from './matrix.ts'
import type { MatrixShape } from './ranks.ts'

/** The factors by which each step decays the residual, since late gradients do harm, and the energies. */
const DECAY = { residual: 0.9, energies: 0.98 }

/** Added to a row's or column's energy, as a share of the mean. It bounds how far a quiet one is magnified. */
const LEAST_ENERGY = 0.01

/**
 * One tensor of the gradient under PowerSGD (Vogels et al. 2019, arXiv:1905.13727), with error feedback. Rows and columns are first
 * divided by their energies in earlier means: Adam gives quiet ones equal steps, so they need equal precision.
 * All but the residual follows from sums, and so is the same at every site.
 */
export class SummedMatrix {
  readonly #rows: number
  readonly #columns: number
  readonly #residual: Float32Array
  /** The decaying sum of squares of each column, then of each row. */
  readonly #energies: Float32Array
  readonly #roots: Float32Array
  /** The factors, which have a row for each rank. `right` carries over to the next step. */
  readonly #factors: Record<'left' | 'right' | 'ownRight', Float32Array>
  #scales = { left: new Scale(), right: new Scale(), whole: new Scale() }
  #rank = 0
  #gradient!: Float32Array
  #own!: Float32Array

  constructor({ rows, columns }: MatrixShape, mostRank: number, allocate: (length: number) => Float32Array) {
    this.#rows = rows
    this.#columns = columns
    this.#residual = allocate(rows * columns)
    this.#energies = allocate(rows + columns)
    this.#roots = allocate(rows + columns)
    const [left, right, ownRight] = [rows, columns, columns].map(length => allocate(mostRank * length))
    this.#factors = { left: left!, right: right!, ownRight: ownRight! }
  }

  /** The number of values that the constructor allocates. */
  static lengthOf({ rows, columns }: MatrixShape, mostRank: number): number {
    return rows * columns + 2 * (rows + columns) + mostRank * (rows + 2 * columns)
  }

  /** Forgets earlier sums. */
  reset(): void {
    this.#energies.fill(0)
    this.#factors.right.fill(0)
    this.#scales = { left: new Scale(), right: new Scale(), whole: new Scale() }
  }

  dropResidual(): void {
    this.#residual.fill(0)
  }

  /**
   * Begins a step with this site's gradient. Call `project` after the first sum, and `finish` after the second.
   * @returns this matrix's summand of the first sum, unless it travels whole
   */
  begin(gradient: Float32Array, rank: number, bits: number, scratch: Float32Array): Summand | undefined {
    const columns = this.#columns
    if (!rank !== !this.#rank) for (const scale of Object.values(this.#scales)) scale.isSettled = false
    this.#rank = rank
    this.#gradient = gradient
    // The residual of an unused tensor waits: with several optimizers, this round's would ignore it.
    this.#own = isZero(gradient) ? gradient : this.#residual
    blend(this.#own, DECAY.residual, gradient, 1)
    this.#whiten(scratch)
    if (rank === 0) return undefined
    const { left, right } = this.#inUse
    for (let k = 0; k < rank; k++) drawIfZero(right.subarray(k * columns, (k + 1) * columns), k)
    orthonormalizeRows(right, columns)
    multiplyTransposed(left, right, this.#own, { columns, scratch })
    return { values: left, mean: left, scale: this.#scales.left, bits }
  }

  /** Returns this matrix's summand of the second sum. Call it after the first sum. */
  project(bits: number): Summand {
    if (this.#rank === 0) return { values: this.#own, mean: this.#gradient, scale: this.#scales.whole, bits }
    const { left, right, ownRight } = this.#inUse
    orthonormalizeRows(left, this.#rows)
    addProduct(ownRight.fill(0), left, this.#own, { columns: this.#columns })
    return { values: ownRight, mean: isZero(left) ? ownRight : right, scale: this.#scales.right, bits, keep: 0 }
  }

  /** Leaves the mean in the gradient, and what this site has not sent in the residual. Call it after the second sum. */
  finish(): void {
    const [columns, gradient, { left, right, ownRight }] = [this.#columns, this.#gradient, this.#inUse]
    if (this.#own !== gradient) {
      addProduct(this.#own, left, ownRight, { columns, isTransposed: true })
      scaleRowsAndColumns(this.#own, columns, this.#roots)
    }
    if (this.#rank > 0) addProduct(gradient.fill(0), left, right, { columns, isTransposed: true })
    scaleRowsAndColumns(gradient, columns, this.#roots)
    if (isZero(gradient)) return
    blend(this.#energies, DECAY.energies, this.#energies, 0)
    addSquares(gradient, columns, this.#energies)
  }

  get #inUse(): Record<'left' | 'right' | 'ownRight', Float32Array> {
    const [{ left, right, ownRight }, length] = [this.#factors, this.#rank * this.#columns]
    return {
      left: left.subarray(0, this.#rank * this.#rows),
      right: right.subarray(0, length),
      ownRight: ownRight.subarray(0, length),
    }
  }

  #whiten(inverses: Float32Array): void {
    const [energies, roots, columns] = [this.#energies, this.#roots, this.#columns]
    let total = 0
    for (let j = 0; j < columns; j++) total += energies[j]!
    const [byColumn, byRow] = [columns / total, this.#rows / total]
    for (let i = 0; i < roots.length; i++) {
      const root = total > 0 ? Math.sqrt(energies[i]! * (i < columns ? byColumn : byRow) + LEAST_ENERGY) : 1
      roots[i] = root
      inverses[i] = 1 / root
    }
    scaleRowsAndColumns(this.#own, columns, inverses)
  }
}

function isZero(values: Float32Array): boolean {
  for (let i = 0; i < values.length; i++) if (values[i] !== 0) return false
  return true
}

function drawIfZero(row: Float32Array, seed: number): void {
  if (!isZero(row)) return
  const stream = random(seed)
  for (let j = 0; j < row.length; j++) row[j] = stream.next() - 0.5
}
