import type { WarningReason } from '../core/events/warnings.ts'
/** Something that the user should mend, and that does not stop the transport. */
export interface NetworkProblem {
  /** A reason from docs/reference/warnings.md, unless the transport is a user's own. */
  reason: string
  message: string
}

/** The most problems reported for one reason. Other peers can cause problems, and must not fill the log. */
const MOST_PER_REASON = 8

/** Reports each problem once, also to listeners that come later: a transport starts before its peer writes records. */
export class Problems {
  readonly #known: NetworkProblem[] = []
  readonly #listeners = new Set<(problem: NetworkProblem) => void>()

  report(reason: WarningReason, message: string): void {
    const alike = this.#known.filter(each => each.reason === reason)
    if (alike.length >= MOST_PER_REASON || alike.some(each => each.message === message)) return
    this.#known.push({ reason, message })
    for (const listener of this.#listeners) listener({ reason, message })
  }

  /** Calls back with each problem, past or to come. Returns a function that stops it. */
  readonly watch = (listener: (problem: NetworkProblem) => void): (() => void) => {
    for (const problem of this.#known) listener(problem)
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }
}
