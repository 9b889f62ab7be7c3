/** The number of ids that are remembered. A call is repeated within minutes or never. */
const MOST = 4096

/** Remembers the ids of the latest calls, so that a repeated call can be recognised. */
export class RecentCalls {
  readonly #ids = new Set<string>()

  has(id: string): boolean {
    return this.#ids.has(id)
  }

  add(id: string): void {
    this.#ids.add(id)
    if (this.#ids.size <= MOST) return
    const [oldest] = this.#ids
    this.#ids.delete(oldest!)
  }
}
