import { createReadStream } from 'node:fs'
import type { Recorded } from '../../core/events/telemetry.ts'
import { storageError } from '../../core/files/storage.ts'
import { parseStored } from '../../core/stored-formats.ts'
import { migrateEvent, withAddedFields } from '../migrations/events.ts'
import { recordedSchema } from './event-schema.ts'

/**
 * The longest line in bytes. Longer ones count as damaged, so that a reader's memory is bounded. A result that names
 * 1,024 sites twice fits.
 */
export const MAX_LINE = 2 ** 20
const NEWLINE = 0x0a

export interface EventReader extends AsyncIterable<Recorded> {
  /** The number of lines skipped so far because they were no valid event. */
  readonly damaged: number
}

/**
 * Reads events.jsonl as a stream and checks each line. Counts and skips damaged lines.
 * @throws MurmurError `STORAGE_FAILED` while iterating, if the file cannot be read
 */
export function readEvents(path: string, signal?: AbortSignal): EventReader {
  let damaged = 0
  return {
    get damaged() {
      return damaged
    },
    async *[Symbol.asyncIterator]() {
      damaged = 0
      for await (const line of lines(path, signal)) {
        const event = line === undefined ? undefined : parseEvent(line, path)
        if (event) yield event
        else damaged++
      }
    },
  }
}

/** Parses one line of events.jsonl; undefined if it is no valid event. @throws MurmurError `FORMAT_TOO_NEW` */
export function parseEvent(line: string, path = 'events.jsonl'): Recorded | undefined {
  if (!line.startsWith('{')) return undefined // avoids the cost of an exception: a damaged file may have many such lines
  const event = recordedSchema.safeParse(withAddedFields(parseStored('events', path, line))).data
  return event && migrateEvent(event)
}

/**
 * Yields a file's lines without their newlines, and undefined for one that is too long. Empty lines are left out.
 * @param last the offset of the last byte to read
 */
export async function* lines(path: string, signal?: AbortSignal, last?: number): AsyncGenerator<string | undefined> {
  let held: Buffer[] = []
  let length = 0
  const take = (): string | undefined => {
    const line = length > MAX_LINE ? undefined : Buffer.concat(held).toString()
    held = []
    length = 0
    return line
  }
  for await (const chunk of chunks(path, signal, last)) {
    let start = 0
    for (let end = chunk.indexOf(NEWLINE); end >= 0; end = chunk.indexOf(NEWLINE, start)) {
      held.push(chunk.subarray(start, end))
      length += end - start
      start = end + 1
      if (length > 0) yield take()
    }
    length += chunk.length - start
    if (length > MAX_LINE) held = []
    else if (start < chunk.length) held.push(chunk.subarray(start))
  }
  if (length > 0) yield take()
}

async function* chunks(path: string, signal?: AbortSignal, end?: number): AsyncGenerator<Buffer> {
  try {
    yield* createReadStream(path, { signal, end })
  } catch (cause) {
    signal?.throwIfAborted()
    throw storageError('read the events', path, cause)
  }
}
