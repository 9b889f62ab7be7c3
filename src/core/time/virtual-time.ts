import { MurmurError } from '../errors.ts'
import type { Clock, Timer } from './clock.ts'
import { PriorityQueue, type Queued } from './priority-queue.ts'

interface RunInit {
  signal?: AbortSignal
  /**
   * Whether code outside virtual time takes part, such as a test that waits in real time. Node's event loop then turns
   * after every event, and an empty queue waits for new events instead of failing. @default false
   */
  outsiders?: boolean
}

/** Result of `date` at time zero: 2023-11-14T22:13:20Z. */
const EPOCH = 1_700_000_000_000

/** Events between two turns of Node's own event loop, which signals, input and output need. */
const EVENTS_PER_TURN = 256

/** A task scheduled for a moment, in milliseconds. */
interface PlannedEvent extends Queued {
  readonly task: () => void
}

interface Run {
  readonly outsiders: boolean
  fail(error: unknown): void
}

interface Work {
  /** Resolves when the work has settled, even if it failed. */
  readonly done: Promise<void>
  /** Settles the promise that `busy` returned. */
  release(): void
}

/**
 * The clock of a discrete-event simulation. It stops while any work is in progress and advances to the next scheduled event
 * when all work has settled. Events run one at a time, ordered by time and then by when they were scheduled. A run is
 * therefore deterministic on every machine, provided that everything it awaits is scheduled here, registered with `busy`, or a
 * promise that these settle.
 */
export class VirtualTime implements Clock, Timer {
  readonly #queue = new PriorityQueue<PlannedEvent>()
  readonly #work: Work[] = []
  #now = 0
  #sequence = 0
  #run: Run | undefined
  /** Whether `#next` runs or is scheduled. It must be scheduled only once. */
  #driven = false
  /** The number of events that have run. */
  events = 0

  now(): number {
    return this.#now
  }

  date(): number {
    return EPOCH + this.#now
  }

  /** Schedules `task` for time `at`, or for now if that has passed. Returns a function that cancels it. */
  schedule(at: number, task: () => void): () => void {
    if (Number.isNaN(at)) throw new Error('Expected an event at a number of milliseconds, got NaN')
    if (at === Infinity) return () => {}
    const event: PlannedEvent = { at: Math.max(at, this.#now), sequence: this.#sequence++, task, place: -1 }
    this.#queue.push(event)
    this.#drive()
    return () => this.#queue.remove(event)
  }

  sleep(ms: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      if (signal?.aborted) return reject(signal.reason)
      const onAbort = () => {
        cancel()
        reject(signal?.reason)
      }
      const cancel = this.schedule(this.#now + ms, () => {
        signal?.removeEventListener('abort', onAbort)
        resolve()
      })
      signal?.addEventListener('abort', onAbort, { once: true })
    })
  }

  async turn(): Promise<void> {}

  /**
   * Registers real work, such as a native computation: virtual time stops until it is done. Results are delivered in the
   * order of registration, whichever finishes first.
   */
  busy<T>(work: Promise<T>): Promise<T> {
    if (!this.#run) return work
    return new Promise((resolve, reject) => {
      const settled = (release: () => void) => {
        entry.release = release
      }
      const entry = {
        done: work.then(
          value => settled(() => resolve(value)),
          error => settled(() => reject(error)),
        ),
        release: () => {},
      }
      this.#work.push(entry)
    })
  }

  /**
   * Advances time until `main` settles, and settles with its result. Runs must not overlap.
   * @throws MurmurError `STALLED` when no event is scheduled and `main` is still pending; the signal's reason
   */
  run<T>(main: Promise<T>, init: RunInit = {}): Promise<T> {
    if (this.#run) throw new Error('Expected one run of virtual time at a time')
    const { signal, outsiders = false } = init
    return new Promise<T>((resolve, reject) => {
      const onAbort = () => fail(signal?.reason)
      const over = () => {
        this.#run = undefined
        for (const work of this.#work.splice(0)) void work.done.then(() => work.release())
        signal?.removeEventListener('abort', onAbort)
      }
      const fail = (error: unknown) => {
        over()
        reject(error)
      }
      if (signal?.aborted) return fail(signal.reason)
      signal?.addEventListener('abort', onAbort, { once: true })
      this.#run = { outsiders, fail }
      main.then(value => {
        over()
        resolve(value)
      }, fail)
      this.#drive()
    })
  }

  #drive(): void {
    if (this.#driven || !this.#run) return
    this.#driven = true
    setImmediate(this.#next)
  }

  readonly #next = (): void => {
    const run = this.#run
    if (!run) {
      this.#rest()
      return
    }
    const working = this.#work[0]
    if (working) {
      void this.#await(working)
      return
    }
    const event = this.#queue.pop()
    if (!event) {
      this.#rest() // with outsiders until the next `schedule`
      if (!run.outsiders) run.fail(this.#stalled())
      return
    }
    this.#now = event.at
    this.events += 1
    try {
      event.task()
      this.#settle()
    } catch (error) {
      this.#rest()
      run.fail(error)
    }
  }

  #rest(): void {
    this.#driven = false
  }

  async #await(work: Work): Promise<void> {
    await work.done
    if (this.#work[0] !== work) {
      this.#rest()
      return this.#drive() // the run it belonged to is over
    }
    this.#work.shift()
    work.release()
    this.#settle()
  }

  /**
   * Continues when all promises that the event affects have settled. Node processes its tick queue again only when the
   * microtask queue is empty, so a tick queued by a microtask runs after every promise that can settle.
   */
  #settle(): void {
    if (this.#run?.outsiders || this.events % EVENTS_PER_TURN === 0) setImmediate(this.#next)
    else queueMicrotask(this.#afterMicrotasks)
  }

  readonly #afterMicrotasks = (): void => {
    process.nextTick(this.#next)
  }

  #stalled(): MurmurError {
    return new MurmurError({
      code: 'STALLED',
      message:
        `Virtual time is stuck at ${this.#now} ms after ${this.events} events: no event is scheduled, and the run still ` +
        'waits for something that never happens or for real work that was not registered with `busy`',
      details: { now: this.#now, events: this.events },
    })
  }
}
