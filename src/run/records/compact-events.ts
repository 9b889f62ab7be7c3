import { createReadStream } from 'node:fs'
import { open, stat, writeFile } from 'node:fs/promises'
import type { Recorded } from '../../core/events/telemetry.ts'
import { replaceFile } from '../../core/files/replace-file.ts'
import { mergeEvents, subjectOf } from './merge-events.ts'
import { lines, parseEvent } from './read-events.ts'
import { lastLineStart } from './repair-last-line.ts'

/** The shares of a log's size limit that go to its newest lines, which stay as they are, and to all earlier ones. */
const RETAINED = { newest: 3 / 8, merged: 1 / 8 }

/** The first and the longest window, in milliseconds, within which events are merged. */
const WINDOW_MS = { first: 1000, most: 2 ** 42 }

/**
 * Shrinks an event log to about half of `mostBytes`, by merging its older events. It still spans the whole run. Nothing
 * may be appended meanwhile.
 */
export async function compactEvents(path: string, mostBytes: number, signal: AbortSignal): Promise<void> {
  const { size, mode } = await stat(path)
  const start = await lineStartBefore(path, size - Math.floor(RETAINED.newest * mostBytes))
  const earlier = new MergedEvents(RETAINED.merged * mostBytes)
  for await (const line of start > 0 ? lines(path, signal, start - 1) : []) {
    const event = line && parseEvent(line, path)
    if (event) earlier.add(event, line.length)
  }
  await replaceFile(path, async temporary => {
    await writeFile(temporary, earlier.text(), { mode })
    await writeFile(temporary, createReadStream(path, { start }), { flag: 'a', flush: true })
  })
}

async function lineStartBefore(path: string, offset: number): Promise<number> {
  await using file = await open(path)
  return await lastLineStart(file, offset)
}

interface Entry {
  event: Recorded
  subject: string
  index: number
  bytes: number
}

/**
 * Collects events within a size limit. It merges the type that takes the most room, so rare events stay as they are.
 */
class MergedEvents {
  readonly #mostBytes: number
  readonly #types = new Map<Recorded['type'], Series>()
  #count = 0
  #starts = 0

  constructor(mostBytes: number) {
    this.#mostBytes = mostBytes
  }

  add(event: Recorded, bytes: number): void {
    if (event.type === 'state' && event.state === 'starting') this.#starts++
    // Speeds are counted from a peer's latest start.
    const subject = event.type === 'step' ? `${this.#starts}` : subjectOf(event)
    const entry = { event, subject, index: this.#count++, bytes }
    if (this.#types.has(event.type)) this.#types.get(event.type)!.add(entry)
    else this.#types.set(event.type, new Series(entry))
    const all = [...this.#types.values()]
    while (all.reduce((sum, series) => sum + series.bytes, 0) > this.#mostBytes)
      all.reduce((a, b) => (b.bytes > a.bytes ? b : a)).shrink()
  }

  text(): string {
    const entries = [...this.#types.values()].flatMap(series => series.entries).sort((a, b) => a.index - b.index)
    return entries.map(({ event }) => `${JSON.stringify(event)}\n`).join('')
  }
}

/** The events of one type: the first, and then one for each subject and window of time. */
class Series {
  bytes = 0
  readonly #first: Entry
  readonly #rest = new Map<string | number, Entry>()
  #windowMs = 0

  constructor(first: Entry) {
    this.#first = first
  }

  get entries(): Entry[] {
    return [this.#first, ...this.#rest.values()].map(({ event, ...entry }) => ({
      ...entry,
      event: { ...event, windowMs: Math.max(this.#windowMs, event.windowMs ?? 0) || undefined },
    }))
  }

  add(entry: Entry): void {
    const key = this.#windowMs ? `${Math.floor(entry.event.time / this.#windowMs)} ${entry.subject}` : entry.index
    const before = this.#rest.get(key)
    this.bytes += entry.bytes - (before?.bytes ?? 0)
    this.#rest.set(key, before ? { ...entry, event: mergeEvents(before.event, entry.event) } : entry)
  }

  /** Doubles the window within which events are merged. If the subjects alone are too many, drops the older half. */
  shrink(): void {
    const entries = [...this.#rest.values()].sort((a, b) => a.index - b.index)
    if (this.#windowMs > WINDOW_MS.most) entries.splice(0, Math.ceil(entries.length / 2))
    else this.#windowMs = 2 * this.#windowMs || WINDOW_MS.first
    this.#rest.clear()
    this.bytes = 0
    for (const entry of entries) this.add(entry)
  }
}
