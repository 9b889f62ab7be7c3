import { sha256Of } from '../../core/bytes/sha256.ts'
import type { PeerId } from '../../network/transport.ts'

/** The updates that one site publishes between two starts. A new session makes a new log, so no number is ever used twice. */
export interface Log {
  id: string
  author: PeerId
  session: string
}

export const logOf = ({ author, session }: Omit<Log, 'id'>): Log => ({
  id: sha256Of(JSON.stringify([author, session])).slice(0, 16),
  author,
  session,
})

export interface SignedUpdate {
  log: Log
  /** The update's index in its log, counted from 0. */
  number: number
  body: Uint8Array
  signature: Uint8Array
}

/** The bytes of memory that an update takes beside its body. */
const OVERHEAD_BYTES = 512

/**
 * The share of the store that updates may fill during a joiner's download, and the least factor to which they shrink
 * for that.
 */
const SPARING = { share: 0.6, least: 1 / 64 }

/** Stores the latest sparse updates of all sites, for sites that have missed some. The oldest are dropped first. */
export class UpdateStore {
  readonly mostBytes: number
  readonly #updates = new Map<string, SignedUpdate>()
  /** How many of each log's last updates are here. */
  readonly kept: Record<string, number> = {}
  #bytes = 0
  /** Bytes added since some site began to join. */
  #sinceJoining = 0

  constructor(mostBytes: number) {
    this.mostBytes = mostBytes
  }

  get(log: string, number: number): SignedUpdate | undefined {
    return this.#updates.get(`${log} ${number}`)
  }

  /**
   * Returns a factor by which to shrink the next update. It falls as the store fills with what a joiner will need,
   * however long its download takes.
   */
  sparing(isJoining: boolean): number {
    if (!isJoining) this.#sinceJoining = 0
    const used = this.#sinceJoining / this.mostBytes
    // Beyond that it is too late, and a peer that only claims to be joining must not starve the run.
    return used > 1 ? 1 : Math.max(SPARING.least, Math.max(0, 1 - used / SPARING.share) ** 2)
  }

  add(update: SignedUpdate): void {
    this.#sinceJoining += update.body.length + OVERHEAD_BYTES
    const { id } = update.log
    this.#updates.set(`${id} ${update.number}`, update)
    this.kept[id] = (this.kept[id] ?? 0) + 1
    this.#bytes += update.body.length + OVERHEAD_BYTES
    this.trim(this.mostBytes)
  }

  /** Drops the oldest updates until at most these bytes, or else only `least` updates, are left. */
  trim(bytes: number, least = 0): void {
    for (const update of this.#updates.values()) {
      if (this.#bytes <= bytes || this.#updates.size <= least) return
      this.#drop(update)
    }
  }

  /** Drops a log's updates, once they are no longer its last ones. */
  forget(log: string): void {
    if (this.kept[log]) for (const update of this.#updates.values()) if (update.log.id === log) this.#drop(update)
  }

  #drop({ log, number, body }: SignedUpdate): void {
    this.#updates.delete(`${log.id} ${number}`)
    this.#bytes -= body.length + OVERHEAD_BYTES
    if (--this.kept[log.id]! === 0) delete this.kept[log.id]
  }
}
