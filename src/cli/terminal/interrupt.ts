import { MurmurError } from '../../core/errors.ts'

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

/**
 * Signals less than this many milliseconds apart count as one: npm forwards a Ctrl-C to its script, which has already
 * received it from the terminal.
 */
const DUPLICATE_MS = 150

/** The methods of `process` that deliver signals. */
interface SignalSource {
  on(signal: NodeJS.Signals, listener: (signal: NodeJS.Signals) => void): unknown
  off(signal: NodeJS.Signals, listener: (signal: NodeJS.Signals) => void): unknown
}

export interface InterruptComponents {
  source: SignalSource
  /** Returns the time in milliseconds, which never runs backwards. */
  now(): number
  /** Prints what the first signal does. */
  print(line: string): void
  /** Ends the process at once, with exit code 130 in a shell. */
  end(): void
}

/** Stops a command on SIGINT, SIGTERM or SIGHUP: gracefully on the first signal, at once on the second. */
export class Interrupt {
  readonly #components: InterruptComponents
  readonly #controller = new AbortController()
  #description = 'stopping'
  #first: number | undefined

  constructor(components: InterruptComponents) {
    this.#components = components
    for (const signal of SIGNALS) components.source.on(signal, this.#listener)
  }

  /** Fires at the first signal, with a `CANCELLED` error as its reason. */
  get signal(): AbortSignal {
    return this.#controller.signal
  }

  /**
   * Sets the text that the first signal prints, such as "finishing the current exchange, then writing a checkpoint".
   */
  describeStop(what: string): void {
    this.#description = what
  }

  /** Stops gracefully, as the first signal does, but prints nothing. */
  abort(reason: string): void {
    this.#controller.abort(new MurmurError({ code: 'CANCELLED', message: reason }))
  }

  /** Stops listening; signals then have their default effect. */
  stop(): void {
    for (const signal of SIGNALS) this.#components.source.off(signal, this.#listener)
  }

  readonly #listener = (signal: NodeJS.Signals): void => {
    const { now, print, end } = this.#components
    if (this.#first !== undefined) {
      if (now() - this.#first >= DUPLICATE_MS) end()
      return
    }
    this.#first = now()
    print(`${signal}: ${this.#description} (interrupt again to exit at once)`)
    this.abort(`interrupted by ${signal}`)
  }
}
