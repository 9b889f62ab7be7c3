import { appendFile, open, stat, truncate } from 'node:fs/promises'
import { isDeepStrictEqual } from 'node:util'
import type { Recorded } from '../../core/events/telemetry.ts'
import { renameFile } from '../../core/files/replace-file.ts'
import { ignoreErrno, storageError } from '../../core/files/storage.ts'
import { FORMAT_VERSIONS } from '../../core/stored-formats.ts'
import type { Clock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import type { RecordSink } from '../records/recorder.ts'
import { repairLastLine } from '../records/repair-last-line.ts'
import { type AuditContent, FIRST, hashOf, type Protection, rotatedPath, signedBytes } from './audit-record.ts'
import { AuditSummary } from './audit-summary.ts'

export interface AuditLogComponents {
  clock: Clock
  /** Signs with the peer's key. @default its records are not signed */
  sign?: ((data: Uint8Array) => Promise<Uint8Array>) | undefined
  /** Returns how the site protects its data. It is asked at each write, and a change is recorded. @default none */
  protection?: (() => Protection) | undefined
  /** Called when records could not be written. They stay in memory, and are written later. */
  warn(error: Error): void
}

export interface AuditLogInit {
  path: string
  peer: string
  run: string
  /** The size in bytes at which the file is rotated. @default 128 MiB */
  maxBytes?: number
}

/** Milliseconds between two writes: with bounded records, at most 2.5 MB an hour. */
const EVERY_MS = 60_000
const CLOSE_MS = 2000

/** The number of bytes that are read to find the last line: more than any record has. */
const TAIL = 128 * 1024

/**
 * Writes a peer's audit log: who took part in a run, and whose parameters went into this peer's model. Events are
 * summed up once a minute, and appended as a hash chain of signed records.
 */
export class AuditLog implements RecordSink {
  readonly #c: AuditLogComponents
  readonly #init: AuditLogInit
  readonly #closing = new AbortController()
  #summary = new AuditSummary()
  /** Records that could not be written yet. No others join them: the summary goes on counting. */
  #waiting: AuditContent[] = []
  #protection: Protection = { masked: false, privacy: null }
  #writing: Promise<void> = Promise.resolve()

  constructor(components: AuditLogComponents, init: AuditLogInit) {
    this.#c = components
    this.#init = init
  }

  /** Records the start of a session, continuing the chain of earlier ones, and begins the periodic writes. */
  async start(): Promise<void> {
    const { peer, run } = this.#init
    this.#waiting = [{ type: 'session', peer, run }]
    await this.flush()
    void this.#writeNowAndThen()
  }

  write(event: Recorded): void {
    if (event.type !== 'step') this.#summary.add(event)
  }

  /** Writes what has happened so far. Never rejects. */
  flush(): Promise<void> {
    this.#writing = this.#writing.then(() => this.#append().catch(error => this.#c.warn(error)))
    return this.#writing
  }

  async close(): Promise<void> {
    this.#closing.abort()
    await withDeadline(this.#c.clock, CLOSE_MS, 'closing the audit log', undefined, () => this.flush()).catch(
      this.#c.warn,
    )
  }

  async #writeNowAndThen(): Promise<void> {
    const { signal } = this.#closing
    while (!signal.aborted) {
      await this.#c.clock.sleep(EVERY_MS, signal).catch(() => {}) // `close` writes the rest
      if (!signal.aborted) await this.flush()
    }
  }

  async #append(): Promise<void> {
    await this.#writeWaiting()
    this.#waiting = [...this.#changedProtection(), ...this.#summary.records()]
    this.#summary = new AuditSummary()
    await this.#writeWaiting()
  }

  #changedProtection(): AuditContent[] {
    const now = this.#c.protection?.()
    if (!now || isDeepStrictEqual(now, this.#protection)) return []
    this.#protection = now
    return [{ type: 'protection', ...now }]
  }

  async #writeWaiting(): Promise<void> {
    if (this.#waiting.length === 0) return
    const { path, maxBytes = 128 * 2 ** 20 } = this.#init
    try {
      // The last line is read each time, so that the next record follows it whatever happened to the file.
      await repairLastLine(path)
      if ((await sizeOf(path)) >= maxBytes) await renameFile(path, rotatedPath(path))
      const lines = await this.#chained(await lastLine(path))
      await appendWhole(path, lines.map(line => `${line}\n`).join(''))
      this.#waiting = []
    } catch (error) {
      throw storageError('write the audit log', path, error)
    }
  }

  async #chained(last: string | undefined): Promise<string[]> {
    const { clock, sign } = this.#c
    let previous = last === undefined ? FIRST : hashOf(last)
    const chain = (content: AuditContent): string => {
      const line = JSON.stringify({ previous, version: FORMAT_VERSIONS.audit, time: clock.date(), ...content })
      previous = hashOf(line)
      return line
    }
    const { path, peer, run } = this.#init
    const rotated = last === undefined && (await lastLine(rotatedPath(path)))
    const lines = rotated ? [chain({ type: 'session', peer, run, continues: hashOf(rotated) })] : []
    lines.push(...this.#waiting.map(chain))
    if (!sign) return lines
    const signature = Buffer.from(await sign(signedBytes(previous))).toString('base64')
    return [...lines, chain({ type: 'signature', peer, signature })]
  }
}

async function lastLine(path: string): Promise<string | undefined> {
  const file = await open(path, 'r').catch(ignoreErrno('ENOENT'))
  if (!file) return undefined
  try {
    const { size } = await file.stat()
    const tail = Buffer.alloc(Math.min(size, TAIL))
    await file.read(tail, 0, tail.length, size - tail.length)
    return tail.toString().split('\n').at(-2)
  } finally {
    await file.close()
  }
}

/** Returns 0 for a file that cannot be looked at: it is new, or the write that follows reports the problem. */
const sizeOf = (path: string): Promise<number> =>
  stat(path).then(
    ({ size }) => size,
    () => 0,
  )

/** Appends all of the text or nothing: a full disk may take only some of it. */
async function appendWhole(path: string, text: string): Promise<void> {
  const before = await sizeOf(path)
  try {
    await appendFile(path, text, { mode: 0o600 })
  } catch (error) {
    await truncate(path, before).catch(() => {}) // a torn line is repaired before the next record
    throw error
  }
}
