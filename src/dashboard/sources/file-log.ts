import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Observation, ObservationLog } from '../timeline/observation.ts'
import { FILE_BEGIN, type FilePosition, fileStatus, offsetAfter, type ReadEvent, readPiece } from './event-file.ts'

/** Where each file was read up to; the beginning, for those that are not there. */
export type FilesPosition = ReadonlyMap<string, FilePosition>

/** Bytes of all files together to read at a time, and of each at least: parsing blocks all requests. */
const TOTAL_CHUNK = 256 << 10
/** The fewest bytes to read of each file at a time, when looking up a moment and when reading through. */
const LEAST_CHUNK = { look: 8 << 10, through: 32 << 10 }

/** Observations handed on at a time, at least. */
const BATCH = 1024

/** Files whose events one read keeps for the next one, which often continues there. */
const MOST_HELD = 1024

/** Events that a read returned; it may not have needed all of them. */
interface Held {
  /** The offset at which the first of these events starts. */
  begin: number
  events: readonly ReadEvent[]
}

interface Cursor {
  readonly path: string
  /** The place after the events that were taken. */
  taken: FilePosition
  /** The place after the events that were read. */
  read: FilePosition
  waiting: ReadEvent[]
  ended: boolean
}

/** Several peers' events.jsonl as one log in the order of time. */
export class FileLog implements ObservationLog<FilesPosition> {
  readonly begin: FilesPosition = new Map()
  readonly whole = true
  readonly #paths = new Set<string>()
  readonly #authors = new Map<string, string>()
  readonly #damaged = new Map<string, { count: number; upTo: number }>()
  readonly #held = new Map<string, Held>()
  readonly #files = new Map<string, { ino: number; compactions: number }>()
  readonly #skips: (event: Observation) => boolean

  /** @param skips finds the events that are not to be shown */
  constructor(skips: (event: Observation) => boolean = () => false) {
    this.#skips = skips
  }

  holds(): boolean {
    return true
  }

  /** Adds a file to the log. */
  addFile(path: string): void {
    this.#paths.add(path)
  }

  /** Lines of each file passed over so far, counted when they were first read. */
  damaged(path: string): number {
    return this.#damaged.get(path)?.count ?? 0
  }

  /** The peer that wrote the file, once some of it was read. */
  author(path: string): string | undefined {
    return this.#authors.get(path)
  }

  async *read(from: FilesPosition, until: number, signal: AbortSignal) {
    for await (const { observations, position } of this.#merge(from, until, LEAST_CHUNK.look, signal))
      yield { observations, position }
  }

  /** Whole events of all files from a position on, oldest first, with the bytes that were read for each batch. */
  async *readAll(from: FilesPosition, signal: AbortSignal) {
    yield* this.#merge(from, Number.POSITIVE_INFINITY, LEAST_CHUNK.through, signal)
  }

  async *#merge(from: FilesPosition, until: number, least: number, signal: AbortSignal) {
    const cursors = Array.from(this.#paths, (path): Cursor => {
      const position = from.get(path) ?? FILE_BEGIN
      return { path, taken: position, read: position, waiting: [], ended: false }
    })
    const looks = least === LEAST_CHUNK.look && cursors.length <= MOST_HELD
    const chunk = Math.max(least, Math.floor(TOTAL_CHUNK / cursors.length))
    let observations: Observation[] = []
    let bytes = 0
    for (;;) {
      signal.throwIfAborted()
      for (const cursor of cursors) {
        if (cursor.waiting.length > 0 || cursor.ended) continue
        if (this.#reuse(cursor)) continue
        const begin = cursor.read.offset
        bytes += await this.#fill(cursor, chunk)
        if (looks) this.#held.set(cursor.path, { begin, events: cursor.waiting })
        if (bytes >= TOTAL_CHUNK) await turn(signal)
      }
      const safe = Math.min(until, readUpTo(cursors))
      const taken = cursors.flatMap(cursor => take(cursor, safe)).sort((one, other) => one.time - other.time)
      observations = observations.concat(taken.filter(event => !this.#skips(event)))
      const over = cursors.every(({ ended, waiting }) => (waiting[0] ? waiting[0].event.time > until : ended))
      // With a thousand files each turn takes few events, fewer than justify a position for each file.
      if (over || observations.length >= BATCH || bytes >= TOTAL_CHUNK) {
        const position: FilesPosition = new Map(cursors.map(({ path, taken }) => [path, taken]))
        if (observations.length > 0 || bytes > 0) yield { observations, position, bytes }
        observations = []
        bytes = 0
      }
      if (over) return
      await turn(signal)
    }
  }

  /** Takes events that an earlier read left over: every tick of a replay continues there. */
  #reuse(cursor: Cursor): boolean {
    const held = this.#held.get(cursor.path)
    if (!held || cursor.read.offset < held.begin) return false
    const rest = held.events.filter(({ position }) => position.offset > cursor.read.offset)
    const last = rest.at(-1)
    if (!last || last.position.compactions !== cursor.read.compactions) return false
    cursor.waiting = rest
    cursor.read = last.position
    return true
  }

  /** Reads more events for a cursor. @returns the number of bytes read */
  async #fill(cursor: Cursor, chunk: number): Promise<number> {
    const size = await this.#relocate(cursor)
    const begin = cursor.read.offset
    if (size <= begin) {
      cursor.ended = true
      return 0
    }
    while (cursor.waiting.length === 0 && !cursor.ended) {
      const before = cursor.read.offset
      const { events, position, damaged, ended } = await readPiece(cursor.path, cursor.read, chunk)
      cursor.waiting = events
      if (events[0] && !this.#authors.has(cursor.path)) this.#authors.set(cursor.path, events[0].event.by)
      cursor.read = position
      cursor.ended = ended
      if (events.length === 0) cursor.taken = position
      this.#countDamaged(cursor.path, before, damaged, position.offset)
    }
    return cursor.read.offset - begin
  }

  /** Finds the cursor's place again, if the peer has replaced the file by a compacted one. @returns the file's size */
  async #relocate(cursor: Cursor): Promise<number> {
    const { path, read } = cursor
    const status = await fileStatus(path)
    if (!status) return 0
    const known = this.#files.get(path)
    const compactions = known ? known.compactions + Number(known.ino !== status.ino) : 0
    this.#files.set(path, { ino: status.ino, compactions })
    if (compactions !== (read.compactions ?? 0)) {
      cursor.read = { ...read, offset: await offsetAfter(path, status.size, read.time), compactions }
      cursor.taken = cursor.read
    }
    return status.size
  }

  /** Counts damaged lines, but not those that are read a second time. */
  #countDamaged(path: string, from: number, damaged: number, upTo: number): void {
    const known = this.#damaged.get(path) ?? { count: 0, upTo: 0 }
    if (from < known.upTo) return
    this.#damaged.set(path, { count: known.count + damaged, upTo })
  }
}

/** A time up to which no file has anything that was not read yet. */
function readUpTo(cursors: readonly Cursor[]): number {
  let time = Number.POSITIVE_INFINITY
  for (const { ended, waiting } of cursors) {
    const last = ended ? undefined : waiting.at(-1)
    if (last) time = Math.min(time, last.event.time)
  }
  return time
}

/** Yields to the event loop. @throws the signal's own reason, rather than Node's `AbortError` */
async function turn(signal: AbortSignal): Promise<void> {
  await nextTurn()
  signal.throwIfAborted()
}

const NOTHING: readonly Observation[] = []

/** Takes the cursor's events up to a time. */
function take(cursor: Cursor, until: number): readonly Observation[] {
  const { waiting } = cursor
  if (!waiting[0] || waiting[0].event.time > until) return NOTHING
  const found = waiting.findIndex(({ event }) => event.time > until)
  const count = found < 0 ? waiting.length : found
  const taken = waiting.slice(0, count)
  cursor.waiting = waiting.slice(count)
  if (count > 0) cursor.taken = taken.at(-1)!.position
  if (cursor.waiting.length === 0 && count > 0) cursor.taken = cursor.read
  return taken.map(({ event }) => event)
}
