import { type Stamp, sharedFloats } from '../../core/vectors/parameters.ts'

/** The state in which the trainer may write the parameters. */
const CHANGING = 0

/** The state in which nobody writes the parameters, and a thread may begin to read them. */
const STEADY = 1

/** The state in which a thread reads the parameters, and the trainer has to wait before it writes. */
const READ = 2

/**
 * The most values that are read at once: 64 MB take some ten milliseconds, in which the reading thread does nothing
 * else.
 */
const MOST_VALUES = 2 ** 24

/** The memory that two threads need to share the parameters. */
export interface SharedParameters {
  values: Float32Array<SharedArrayBuffer>
  /** Two integers: one of the states above, and the number of finished local steps. */
  state: Int32Array<SharedArrayBuffer>
}

/**
 * A lock that lets others read the parameters while a step computes its gradient, which is most of its time and does
 * not change them. So a reader, in the trainer's thread or in another one, need not wait for the step's end.
 */
export class SteadyParameters {
  readonly shared: SharedParameters

  /** @param shared the memory of another thread's instance, or new memory */
  constructor(shared: SharedParameters) {
    this.shared = shared
  }

  static of(values: Float32Array<SharedArrayBuffer>): SteadyParameters {
    return new SteadyParameters({ values, state: new Int32Array(sharedFloats(2).buffer) })
  }

  /**
   * Declares that the parameters do not change until `release`.
   * @param step the number of finished local steps
   */
  hold(step: number): void {
    const { state } = this.shared
    Atomics.store(state, 1, step)
    Atomics.store(state, 0, STEADY)
  }

  /** Declares that the parameters are about to change, and waits for any thread that reads them. Idempotent. */
  release(): void {
    const { state } = this.shared
    while (Atomics.compareExchange(state, 0, STEADY, CHANGING) === READ) Atomics.wait(state, 0, READ)
  }

  /** Shows `read` a range if the parameters are steady, and else returns undefined. See `ParameterHost`. */
  peek(offset: number, length: number, read: (values: Float32Array) => void): Stamp | undefined {
    const { values, state } = this.shared
    const part = values.subarray(offset, offset + length)
    if (part.length !== length || length > MOST_VALUES) return undefined
    if (Atomics.compareExchange(state, 0, STEADY, READ) !== STEADY) return undefined
    try {
      read(part)
      return { step: Atomics.load(state, 1) }
    } finally {
      Atomics.store(state, 0, STEADY)
      Atomics.notify(state, 0)
    }
  }
}
