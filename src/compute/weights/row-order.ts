/** How the rows of a tensor lie in the file. */
export type RowOrder =
  | { kind: 'same' }
  /** The file's rows are the columns of the model's tensor. */
  | { kind: 'transposed' }
  /**
   * In the file, the two units that RoPE rotates together are neighbours. In the model, each head of `size` units has
   * all first units before the second ones.
   */
  | { kind: 'pairs'; size: number }

/** Views a tensor of the model as the rows that a file stores, which may be in another order. */
export class StoredRows {
  readonly rows: number
  readonly columns: number
  readonly #order: RowOrder
  readonly #values: Float32Array

  /** @param shape the shape of the file's tensor; a vector is one row */
  constructor(order: RowOrder, shape: readonly number[], values: Float32Array) {
    this.rows = shape.length === 1 ? 1 : shape[0]!
    this.columns = shape.at(-1)!
    this.#order = order
    this.#values = values
  }

  /**
   * Copies rows of the file to the model.
   * @param first the index of the first row in the file
   */
  set(first: number, rows: Float32Array): void {
    const { columns } = this
    const count = rows.length / columns
    if (this.#order.kind === 'transposed')
      transpose(rows, columns, this.#values.subarray(first), this.rows, [count, columns])
    else for (let i = 0; i < count; i++) this.#rowOf(first + i).set(rows.subarray(i * columns, (i + 1) * columns))
  }

  /**
   * Copies the model's values into rows for the file.
   * @param first the index of the first row in the file
   */
  get(first: number, into: Float32Array): void {
    const { columns } = this
    const count = into.length / columns
    if (this.#order.kind === 'transposed')
      transpose(this.#values.subarray(first), this.rows, into, columns, [columns, count])
    else for (let i = 0; i < count; i++) into.set(this.#rowOf(first + i), i * columns)
  }

  /** Returns the model's values for a row of the file, unless it is transposed. */
  #rowOf(row: number): Float32Array {
    const own = this.#order.kind === 'pairs' ? unpaired(row, this.#order.size) : row
    return this.#values.subarray(own * this.columns, (own + 1) * this.columns)
  }
}

/** The rows that are transposed together. Their values fill a line of the processor's cache. */
const BAND = 16

/** Copies a matrix so that its rows become columns. Each step is the distance between two rows on its side. */
function transpose(
  from: Float32Array,
  fromStep: number,
  to: Float32Array,
  toStep: number,
  [rows, columns]: [number, number],
): void {
  for (let top = 0; top < rows; top += BAND) {
    const end = Math.min(rows, top + BAND)
    for (let column = 0; column < columns; column++)
      for (let row = top; row < end; row++) to[column * toStep + row] = from[row * fromStep + column]!
  }
}

/**
 * Returns the model's row for a row of the file. In the model, the first units of all pairs of a head come before the
 * second ones.
 */
function unpaired(row: number, size: number): number {
  const unit = row % size
  return row - unit + (unit % 2) * (size / 2) + Math.floor(unit / 2)
}
