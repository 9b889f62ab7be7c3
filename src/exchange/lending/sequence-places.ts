/** Allocates runs of consecutive sequences in a lender's KV cache, which several borrowers share. */
export class SequencePlaces {
  readonly #isTaken: boolean[]

  constructor(count: number) {
    this.#isTaken = Array<boolean>(count).fill(false)
  }

  /** Reserves `count` consecutive places. Returns the first, or undefined if no such run is free. */
  take(count: number): number | undefined {
    const first = this.#isTaken.findIndex((_, i) => {
      const row = this.#isTaken.slice(i, i + count)
      return row.length === count && !row.includes(true)
    })
    if (first < 0) return undefined
    this.#isTaken.fill(true, first, first + count)
    return first
  }

  release(first: number, count: number): void {
    this.#isTaken.fill(false, first, first + count)
  }
}
