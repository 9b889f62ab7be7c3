/**
 * The vectors that a user's rule declares to be this site's own. The rule changes them freely in an averaging round, which
 * may fail and run again. So a copy holds their values after the last applied result, and that copy is what checkpoints get.
 */
export class SiteState {
  /** All vectors in a row. */
  readonly committed: Float32Array
  readonly #pieces: readonly { vector: Float32Array; copy: Float32Array }[]

  /** @throws TypeError */
  constructor(declared: Readonly<Record<string, Float32Array>>) {
    for (const [name, vector] of Object.entries(declared))
      if (!(vector instanceof Float32Array)) throw new TypeError(`Expected siteState.${name} to be a Float32Array`)
    const vectors = Object.values(declared)
    this.committed = new Float32Array(vectors.reduce((sum, { length }) => sum + length, 0))
    let end = 0
    this.#pieces = vectors.map(vector => {
      end += vector.length
      return { vector, copy: this.committed.subarray(end - vector.length, end) }
    })
    this.commit()
  }

  commit(): void {
    for (const { vector, copy } of this.#pieces) copy.set(vector)
  }

  /** Undoes what the rule has changed since the last commit. */
  revert(): void {
    for (const { vector, copy } of this.#pieces) vector.set(copy)
  }

  restore(saved: Float32Array): void {
    this.committed.set(saved)
    this.revert()
  }
}
