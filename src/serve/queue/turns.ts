/**
 * A round-robin queue whose items are grouped by paths, such as an address and a user there. The groups of each level
 * take turns: after an item of one address comes one of the next, and after an item of one user there, one of the next
 * user.
 */
export class Turns<T> {
  /** The groups of the next level, in the order of their turns. */
  readonly #groups = new Map<string, Turns<T>>()
  /** The items of the path that ends here. */
  #items: T[] = []

  get size(): number {
    return this.#groups.values().reduce((sum, { size }) => sum + size, this.#items.length)
  }

  add([key, ...rest]: readonly string[], item: T): void {
    if (key === undefined) {
      this.#items.push(item)
      return
    }
    const group = this.#groups.get(key) ?? new Turns<T>()
    this.#groups.set(key, group)
    group.add(rest, item)
  }

  /** Takes out the item whose turn it is; its groups go to the end. */
  take(): T | undefined {
    const [first] = this.#groups
    if (!first) return this.#items.shift()
    const [key, group] = first
    const item = group.take()
    this.#groups.delete(key)
    if (group.size > 0) this.#groups.set(key, group)
    return item
  }

  remove([key, ...rest]: readonly string[], item: T): void {
    if (key === undefined) {
      this.#items = this.#items.filter(each => each !== item)
      return
    }
    const group = this.#groups.get(key)
    group?.remove(rest, item)
    if (group?.size === 0) this.#groups.delete(key)
  }

  /** Takes out the newest item of the largest group, if that makes room for a new one at this path without the two only changing places. */
  makeRoom([key, ...rest]: readonly string[]): T | undefined {
    if (key === undefined) return undefined
    const own = this.#groups.get(key)
    const largest = this.#largest()
    if (largest && largest[1].size > (own?.size ?? 0) + 1) return this.#dropFrom(largest)
    return own?.makeRoom(rest)
  }

  #largest(): [string, Turns<T>] | undefined {
    const [first, ...others] = this.#groups
    return first && others.reduce((most, each) => (most[1].size >= each[1].size ? most : each), first)
  }

  #dropFrom([key, group]: [string, Turns<T>]): T {
    const item = group.#drop()
    if (group.size === 0) this.#groups.delete(key)
    return item
  }

  #drop(): T {
    const largest = this.#largest()
    return largest ? this.#dropFrom(largest) : this.#items.pop()!
  }
}
