import { open, stat } from 'node:fs/promises'
import type { Recorded } from '../../core/events/telemetry.ts'
import { failedTo, ignoreErrno, storageError } from '../../core/files/storage.ts'
import { MAX_LINE, parseEvent } from '../../run/records/read-events.ts'

/** A place in a file of events, just after a whole line. */
export interface FilePosition {
  /** The offset in bytes. */
  readonly offset: number
  /** The time of the latest event before this place, so that a clock that was set back does not reverse the order. */
  readonly time: number
  /** How often the file had been compacted since it was first read. That moves its lines. @default 0 */
  readonly compactions?: number
}

export const FILE_BEGIN: FilePosition = { offset: 0, time: Number.NEGATIVE_INFINITY }

/** An event and where it ends. */
export interface ReadEvent {
  readonly event: Recorded
  readonly position: FilePosition
}

interface ReadPiece {
  events: ReadEvent[]
  /** The place after the last whole line that was read, valid or not. */
  position: FilePosition
  damaged: number
  /** Whether no whole line is left to read for now. */
  ended: boolean
}

const NEWLINE = 0x0a

/**
 * Reads the whole lines of a part of an events.jsonl, of about `bytes` bytes; a line that is still being written is left
 * for later. @throws MurmurError `STORAGE_FAILED`
 */
export async function readPiece(path: string, from: FilePosition, bytes: number): Promise<ReadPiece> {
  let chunk = await readBytes(path, from.offset, bytes)
  let ended = chunk.length < bytes
  while (!ended && chunk.length < MAX_LINE && chunk.lastIndexOf(NEWLINE) < 0) {
    const more = Math.min(MAX_LINE, 4 * (chunk.length + 1024))
    chunk = await readBytes(path, from.offset, more)
    ended = chunk.length < more
  }
  const end = chunk.lastIndexOf(NEWLINE) + 1
  if (end === 0) {
    // Nothing but the middle of a line that is too long: passed over, unless it may still be growing.
    const skipped = ended && chunk.length < MAX_LINE ? 0 : chunk.length
    return { events: [], position: { ...from, offset: from.offset + skipped }, damaged: skipped > 0 ? 1 : 0, ended }
  }
  return { ...parseLines(chunk.subarray(0, end), from, path), ended }
}

function parseLines(chunk: Buffer, from: FilePosition, path: string): Omit<ReadPiece, 'ended'> {
  const events: ReadEvent[] = []
  let position = from
  let damaged = 0
  for (let start = 0; start < chunk.length; ) {
    const end = chunk.indexOf(NEWLINE, start)
    const offset = from.offset + end + 1
    const event = end > start ? parseEvent(chunk.toString('utf8', start, end), path) : undefined
    if (event) {
      const time = Math.max(event.time, position.time)
      position = { ...from, offset, time }
      events.push({ event: time === event.time ? event : { ...event, time }, position })
    } else {
      position = { ...position, offset }
      if (end > start) damaged++
    }
    start = end + 1
  }
  return { events, position, damaged }
}

export async function readBytes(path: string, offset: number, length: number): Promise<Buffer> {
  try {
    await using file = await open(path)
    const buffer = Buffer.allocUnsafe(length)
    let filled = 0
    while (filled < length) {
      const { bytesRead } = await file.read(buffer, filled, length - filled, offset + filled)
      if (bytesRead === 0) break
      filled += bytesRead
    }
    return buffer.subarray(0, filled)
  } catch (error) {
    throw storageError('read the events', path, error)
  }
}

/** Where the last `bytes` bytes of a file begin, at the start of a line. @throws MurmurError `STORAGE_FAILED` */
export async function tailPosition(path: string, size: number, bytes: number): Promise<FilePosition> {
  if (size <= bytes) return FILE_BEGIN
  const start = size - bytes
  const newline = (await readBytes(path, start, Math.min(bytes, MAX_LINE))).indexOf(NEWLINE)
  return { offset: newline < 0 ? size : start + newline + 1, time: Number.NEGATIVE_INFINITY }
}

/** The offset after the events up to a time. @throws MurmurError `STORAGE_FAILED` */
export async function offsetAfter(path: string, size: number, time: number): Promise<number> {
  let [low, high] = [0, size]
  while (high - low > MAX_LINE) {
    const offset = Math.floor((low + high) / 2)
    const [next] = (await readPiece(path, { ...FILE_BEGIN, offset }, MAX_LINE)).events
    if (next && next.event.time <= time) low = next.position.offset
    else high = offset
  }
  const { events } = await readPiece(path, { ...FILE_BEGIN, offset: low }, 2 * MAX_LINE)
  return events.findLast(({ event }) => event.time <= time)?.position.offset ?? low
}

/** Returns a file's size in bytes, or 0 if it was removed. @throws MurmurError `STORAGE_FAILED` */
export async function fileSize(path: string): Promise<number> {
  return (await fileStatus(path))?.size ?? 0
}

export async function fileStatus(path: string): Promise<{ size: number; ino: number; mtimeMs: number } | undefined> {
  return await stat(path).catch(ignoreErrno('ENOENT')).catch(failedTo('open', path))
}
