import { sharedFloats } from '../../core/parameters.ts'
import { copyVector } from '../../core/vector.ts'

/** The trainer may write the parameters. */
const CHANGING = 0

/** Nobody writes them, and a thread may begin to copy them. */
const STEADY = 1

/** A thread copies them, and the trainer has to wait before it writes. */
const COPIED = 2

/** Values that are copied at once: 64 MB take some ten milliseconds, in which the thread that copies does nothing else. */
const MOST_VALUES = 2 ** 24

/** What two threads need to share them. */
export interface SharedParameters {
  values: Float32Array<SharedArrayBuffer>
  /** One of the states above, and the local steps finished. */
  state: Int32Array<SharedArrayBuffer>
}

/**
 * Parameters that do not change while a step computes its gradient, which is most of its time: whoever wants a copy need not wait for the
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

  /** They are about to change. Waits for another thread that copies them. Idempotent. */
  release(): void {
    const { state } = this.shared
    while (Atomics.compareExchange(state, 0, STEADY, CHANGING) === COPIED) Atomics.wait(state, 0, COPIED)
  }

  /** Copies `into.length` values from `offset`. Returns the local steps finished; undefined, with nothing copied, if it has to wait. */
  copy(offset: number, into: Float32Array): number | undefined {
    const { values, state } = this.shared
    const from = values.subarray(offset, offset + into.length)
    if (from.length !== into.length || from.length > MOST_VALUES) return undefined
    if (Atomics.compareExchange(state, 0, STEADY, COPIED) !== STEADY) return undefined
    copyVector(into, from)
    const step = Atomics.load(state, 1)
    Atomics.store(state, 0, STEADY)
    Atomics.notify(state, 0)
    return step
  }
}
