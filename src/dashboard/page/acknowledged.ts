import { recall, remember } from '../../browser/browser-memory.ts'

const KEY = 'murmuration-acknowledged'
/** How many of the latest acknowledged alerts are remembered. */
const MOST = 1024

/** The alerts that the reader has acknowledged, by their ids, remembered in this browser. */
export class Acknowledged {
  #ids: ReadonlySet<string> = new Set(parse(recall(KEY)))
  readonly #changed: () => void

  constructor(changed: () => void) {
    this.#changed = changed
  }

  has(id: string): boolean {
    return this.#ids.has(id)
  }

  add(ids: readonly string[]): void {
    this.#store([...this.#ids, ...ids])
  }

  remove(ids: readonly string[]): void {
    this.#store([...this.#ids].filter(id => !ids.includes(id)))
  }

  #store(ids: readonly string[]): void {
    this.#ids = new Set(ids.slice(-MOST))
    remember(KEY, JSON.stringify([...this.#ids]))
    this.#changed()
  }
}

function parse(stored: string | undefined): string[] {
  try {
    const ids: unknown = JSON.parse(stored ?? '[]')
    return Array.isArray(ids) ? ids.filter(id => typeof id === 'string') : []
  } catch {
    // A damaged entry only means that no alert counts as acknowledged.
    return []
  }
}
