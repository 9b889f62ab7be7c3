import { sha256Of } from '../../core/sha256.ts'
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
  /** From 0. */
  number: number
  body: Uint8Array
  signature: Uint8Array
}

/** Memory of an update beside its body. */
const OVERHEAD_BYTES = 512

/** The latest updates of all sites, for those that have missed some. The oldest go first. */
export class UpdateStore {
  readonly #mostBytes: number
  readonly #updates = new Map<string, SignedUpdate>()
  /** How many of each log's last updates are here. */
  readonly kept: Record<string, number> = {}
  #bytes = 0

  constructor(mostBytes: number) {
    this.#mostBytes = mostBytes
  }

  get(log: string, number: number): SignedUpdate | undefined {
    return this.#updates.get(`${log} ${number}`)
  }

  add(update: SignedUpdate): void {
    const { id } = update.log
    this.#updates.set(`${id} ${update.number}`, update)
    this.kept[id] = (this.kept[id] ?? 0) + 1
    this.#bytes += update.body.length + OVERHEAD_BYTES
    for (const [key, { log, body }] of this.#updates) {
      if (this.#bytes <= this.#mostBytes) return
      this.#updates.delete(key)
      this.#bytes -= body.length + OVERHEAD_BYTES
      if (--this.kept[log.id]! === 0) delete this.kept[log.id]
    }
  }
}
