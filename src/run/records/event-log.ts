import { type FileHandle, open, truncate } from 'node:fs/promises'
import { MurmurError, messageOf, usage } from '../../core/errors.ts'
import type { Recorded } from '../../core/events/telemetry.ts'
import { storageError } from '../../core/files/storage.ts'
import type { Clock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import { compactEvents } from './compact-events.ts'
import type { RecordSink } from './recorder.ts'
import { repairLastLine } from './repair-last-line.ts'

export interface EventLogInit {
  /** The file of JSON lines to append to. */
  path: string
  /** Milliseconds between writes to the disk. A SIGKILL loses at most the events of this time. Must be >= 1. @default 250 */
  flushEveryMs?: number
  /** The most events waiting for the disk; further events are lost and counted. Must be >= 1. @default 10_000 */
  maxPending?: number
  /** The size in bytes at which the file's older events are merged. @default 64 MiB */
  maxBytes?: number
}

export interface EventLogComponents {
  clock: Clock
  /** Called once, at the first event that is lost. */
  warn(error: MurmurError): void
}

const CLOSE_MS = 2000

/** The types whose newest event is written again after a full disk, or a finished run would look unfinished. */
const OUTCOME: readonly Recorded['type'][] = ['step', 'evaluation', 'final-mean', 'result']

/** Appends recorded events to a file, one JSON object a line. Losing events never disturbs the peer that records them. */
export class EventLog implements RecordSink {
  readonly #path: string
  readonly #flushEveryMs: number
  readonly #maxPending: number
  readonly #maxBytes: number
  #compactsAt: number
  readonly #components: EventLogComponents
  readonly #closing = new AbortController()
  #file: FileHandle | undefined
  #pending: Recorded[] = []
  #outcome: Recorded[] = []
  #timer = false
  #writing: Promise<void> = Promise.resolve()
  /** Bytes of whole lines in the file; undefined if it is no regular file but a pipe or a device. */
  #size: number | undefined
  /** Whether the file may end in the middle of a line. */
  #torn = false
  #lost = 0
  #unreportedLosses = 0

  constructor(components: EventLogComponents, init: EventLogInit) {
    this.#components = components
    this.#path = init.path
    this.#flushEveryMs = atLeastOne('flushEveryMs', init.flushEveryMs ?? 250)
    this.#maxPending = atLeastOne('maxPending', init.maxPending ?? 10_000)
    this.#maxBytes = atLeastOne('maxBytes', init.maxBytes ?? 64 * 2 ** 20)
    this.#compactsAt = this.#maxBytes
  }

  /** The number of events that did not reach the disk. */
  get lost(): number {
    return this.#lost
  }

  /** Opens the file and repairs a last line torn by a SIGKILL. @throws MurmurError `STORAGE_FAILED` */
  async start(): Promise<void> {
    try {
      await repairLastLine(this.#path)
      this.#file = await open(this.#path, 'a')
      const status = await this.#file.stat()
      if (status.isFile()) this.#size = status.size
    } catch (error) {
      throw storageError('open the event log', this.#path, error)
    }
  }

  write(event: Recorded): void {
    if (this.#closing.signal.aborted) return
    if (this.#pending.length >= this.#maxPending) {
      this.#lose(1, `${this.#maxPending} events are waiting for the disk`)
      return
    }
    this.#pending.push(event)
    this.#schedule()
  }

  /** Resolves when all events written so far are on the disk or counted as lost. Never rejects. */
  flush(): Promise<void> {
    this.#writing = this.#writing.then(() => this.#append()).then(() => this.#compactIfDue())
    return this.#writing
  }

  /** Flushes and closes, within two seconds. Idempotent; later events are dropped. */
  async close(): Promise<void> {
    if (this.#closing.signal.aborted) return
    this.#closing.abort()
    const { clock } = this.#components
    await withDeadline(clock, CLOSE_MS, `closing ${this.#path}`, undefined, async () => {
      await this.flush()
      await this.#file?.close()
    }).catch(error => this.#loseTo(this.#pending.length, error))
    this.#file = undefined
  }

  async #append(): Promise<void> {
    const file = this.#file
    const events = this.#pending
    if (!file || events.length === 0) return
    this.#pending = []
    const all = [...this.#outcome.splice(0), ...events]
    const lines = all.map(event => `${JSON.stringify(event)}\n`)
    const last = events.at(-1)!
    const unreported = this.#unreportedLosses
    if (unreported > 0) lines.unshift(`${JSON.stringify(eventsLost(unreported, last))}\n`)
    const bytes = Buffer.from((this.#torn ? '\n' : '') + lines.join(''))
    try {
      await file.appendFile(bytes)
      this.#torn = false
      this.#unreportedLosses -= unreported // more may have been lost during the write
      if (this.#size !== undefined) this.#size += bytes.length
    } catch (error) {
      const newest = OUTCOME.map(type => all.findLast(event => event.type === type))
      this.#outcome = all.filter(event => newest.includes(event))
      this.#loseTo(events.length, error)
      await this.#cutTornLine()
    }
  }

  async #compactIfDue(): Promise<void> {
    const { signal } = this.#closing
    if ((this.#size ?? 0) < this.#compactsAt || signal.aborted) return
    // Windows does not replace an open file. All its writes have ended, so a failure to close it loses nothing.
    await this.#file?.close().catch(() => {})
    await compactEvents(this.#path, this.#maxBytes, signal).catch(() => {}) // the file is whole, and is tried again later
    try {
      await this.start()
      this.#compactsAt = Math.max(this.#maxBytes, this.#size! + this.#maxBytes / 8)
    } catch (error) {
      // The compaction stays due, so the next flush opens the file again.
      this.#file = undefined
      this.#loseTo(this.#pending.splice(0).length, error)
    }
  }

  /** Schedules a flush. There is one write at a time and one timer, however slow the disk is. */
  #schedule(): void {
    if (this.#timer || this.#pending.length === 0) return
    this.#timer = true
    this.#components.clock
      .sleep(this.#flushEveryMs, this.#closing.signal)
      .then(() => this.flush())
      .then(
        () => {
          this.#timer = false
          this.#schedule()
        },
        () => {}, // closing flushes by itself
      )
  }

  /** Truncates the file to its last whole line: a full disk may have stored half of a write. */
  async #cutTornLine(): Promise<void> {
    if (this.#size === undefined) return
    await truncate(this.#path, this.#size).then(
      () => {},
      () => {
        this.#torn = true
      },
    )
  }

  #lose(count: number, why: string, cause?: unknown): void {
    if (count === 0) return
    const first = this.#lost === 0
    this.#lost += count
    this.#unreportedLosses += count
    if (!first) return
    const message = `Events were lost: ${why}`
    const details = { path: this.#path }
    this.#components.warn(new MurmurError({ code: 'STORAGE_FAILED', message, details, cause }))
  }

  /** Counts events as lost to a failed operation. */
  #loseTo(count: number, error: unknown): void {
    const known = storageError('write', this.#path, error)
    this.#lose(count, messageOf(known), error)
  }
}

function eventsLost(count: number, after: Recorded): Recorded {
  const message = `${count} events before this one were lost`
  return { type: 'warning', reason: 'events-lost', message, time: after.time, by: after.by }
}

function atLeastOne(name: string, value: number): number {
  if (Number.isInteger(value) && value >= 1) return value
  throw usage(`Expected \`${name}\` to be an integer >= 1, got ${value}`)
}
