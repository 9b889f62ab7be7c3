/** An item of a `PriorityQueue`. */
export interface Queued {
  readonly at: number
  /** Breaks ties: the lower one comes first. */
  readonly sequence: number
  /** The item's index in the heap; -1 while it is not queued. */
  place: number
}

/** A binary heap, ordered by (at, sequence). Removing any item takes O(log n). */
export class PriorityQueue<Item extends Queued> {
  readonly #items: Item[] = []

  get size(): number {
    return this.#items.length
  }

  push(item: Item): void {
    this.#items.push(item)
    this.#rise(item, this.#items.length - 1)
  }

  /** Removes and returns the first item. */
  pop(): Item | undefined {
    const first = this.#items[0]
    if (first) this.remove(first)
    return first
  }

  /** Does nothing if the item was removed before. */
  remove(item: Item): void {
    const { place } = item
    if (place < 0) return
    const last = this.#items.pop()!
    item.place = -1
    if (last === item) return
    const parent = this.#items[(place - 1) >> 1]
    if (place > 0 && parent && before(last, parent)) this.#rise(last, place)
    else this.#sink(last, place)
  }

  #rise(item: Item, from: number): void {
    let place = from
    while (place > 0) {
      const above = (place - 1) >> 1
      const parent = this.#items[above]!
      if (!before(item, parent)) break
      this.#put(parent, place)
      place = above
    }
    this.#put(item, place)
  }

  #sink(item: Item, from: number): void {
    let place = from
    for (;;) {
      let below = 2 * place + 1
      const right = this.#items[below + 1]
      if (right && before(right, this.#items[below]!)) below++
      const child = this.#items[below]
      if (!child || before(item, child)) break
      this.#put(child, place)
      place = below
    }
    this.#put(item, place)
  }

  #put(item: Item, place: number): void {
    this.#items[place] = item
    item.place = place
  }
}

function before(a: Queued, b: Queued): boolean {
  return a.at < b.at || (a.at === b.at && a.sequence < b.sequence)
}
