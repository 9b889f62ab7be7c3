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
    for (let from = 0, row = first; from < rows.length; from += columns, row++) {
      const { start, step } = this.#placeOf(row)
      if (step === 1) this.#values.set(rows.subarray(from, from + columns), start)
      else for (let i = 0; i < columns; i++) this.#values[start + i * step] = rows[from + i]!
    }
  }

  /**
   * Copies the model's values into rows for the file.
   * @param first the index of the first row in the file
   */
  get(first: number, into: Float32Array): void {
    const { columns } = this
    for (let to = 0, row = first; to < into.length; to += columns, row++) {
      const { start, step } = this.#placeOf(row)
      if (step === 1) into.set(this.#values.subarray(start, start + columns), to)
      else for (let i = 0; i < columns; i++) into[to + i] = this.#values[start + i * step]!
    }
  }

  /** Returns where a row of the file starts among the model's values, and how far apart its elements are. */
  #placeOf(row: number): { start: number; step: number } {
    const { rows, columns } = this
    switch (this.#order.kind) {
      case 'same':
        return { start: row * columns, step: 1 }
      case 'transposed':
        return { start: row, step: rows }
      case 'pairs':
        return { start: unpaired(row, this.#order.size) * columns, step: 1 }
    }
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
