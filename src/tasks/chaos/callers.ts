import type { Clock } from '../../core/time/clock.ts'

/** How long to wait, in milliseconds, for a process to say that a connection is its own. */
const NOTICE_MS = 2000

/**
 * Finds out which process of the swarm dialled a connection. Every process says from which local port it dials, because
 * an encrypted connection does not tell.
 */
export class Callers {
  readonly #clock: Clock
  readonly #names = new Map<number, PromiseWithResolvers<string>>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  announce(port: number, name: string): void {
    this.#of(port).resolve(name)
  }

  /** Returns the name of the process that dialled from a port, or undefined if none announces it in time. */
  async take(port: number): Promise<string | undefined> {
    const over = new AbortController()
    const late = this.#clock.sleep(NOTICE_MS, over.signal).then(
      () => undefined,
      () => undefined, // it was announced first
    )
    const name = await Promise.race([this.#of(port).promise, late])
    over.abort()
    this.#names.delete(port) // the next connection from this port may be another's
    return name
  }

  #of(port: number): PromiseWithResolvers<string> {
    const known = this.#names.get(port) ?? Promise.withResolvers<string>()
    this.#names.set(port, known)
    return known
  }
}
