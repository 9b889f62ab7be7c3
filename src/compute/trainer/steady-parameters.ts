import { type Stamp, sharedFloats } from '../../core/parameters.ts'

/** The trainer may write the parameters. */
const CHANGING = 0

/** Nobody writes them, and a thread may begin to read them. */
const STEADY = 1

/** A thread reads them, and the trainer has to wait before it writes. */
const READ = 2

/** Values that are read at once: 64 MB take some ten milliseconds, in which the thread that reads does nothing else. */
const MOST_VALUES = 2 ** 24

/** What two threads need to share them. */
export interface SharedParameters {
  values: Float32Array<SharedArrayBuffer>
  /** One of the states above, and the local steps finished. */
  state: Int32Array<SharedArrayBuffer>
}

/**
 * Parameters that do not change while a step computes its gradient, which is most of its time: whoever wants to read them need not wait for the
 * step's end, in the thread that trains or in another one.
 */
export class SteadyParameters {
  readonly shared: SharedParameters

  /** @param shared those of another thread, or new ones */
  constructor(shared: SharedParameters) {
    this.shared = shared
  }

  static of(values: Float32Array<SharedArrayBuffer>): SteadyParameters {
    return new SteadyParameters({ values, state: new Int32Array(sharedFloats(2).buffer) })
  }

  /** From now on they do not change. @param step local steps finished */
  hold(step: number): void {
    const { state } = this.shared
    Atomics.store(state, 1, step)
    Atomics.store(state, 0, STEADY)
  }

  /** They are about to change. Waits for another thread that reads them. Idempotent. */
  release(): void {
    const { state } = this.shared
    while (Atomics.compareExchange(state, 0, STEADY, CHANGING) === READ) Atomics.wait(state, 0, READ)
  }

  /** See `ParameterHost`. */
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
