/** A compiled graph that is shared within this thread. */
export interface Lease<Native> {
  readonly native: Native
  /** Ends this lease. The graph is freed when its last lease ends. */
  release(): Promise<void>
}

/** Compiled graphs by key, each for as long as somebody uses it. They keep no state between runs, so equal ones can be shared. */
export class Leases<Native> {
  readonly #entries = new Map<string, { native: Promise<Native>; users: number }>()
  readonly #free: (native: Native) => Promise<void> | void

  constructor(free: (native: Native) => Promise<void> | void) {
    this.#free = free
  }

  /** Leases the graph with this key. @param open compiles the graph, unless somebody has leased it already */
  async lease(key: string, open: () => Promise<Native>): Promise<Lease<Native>> {
    const entry = this.#entries.get(key) ?? { native: open(), users: 0 }
    this.#entries.set(key, entry)
    entry.users++
    const forget = () => this.#entries.get(key) === entry && this.#entries.delete(key)
    const leave = async () => {
      if (--entry.users > 0) return
      forget()
      await this.#free(await entry.native)
    }
    try {
      return { native: await entry.native, release: once(leave) }
    } catch (error) {
      forget()
      throw error
    }
  }
}

/** Makes a task run only once, so that releasing twice does not release for another user. */
function once(task: () => Promise<void>): () => Promise<void> {
  let done: Promise<void> | undefined
  return () => {
    done ??= task()
    return done
  }
}
