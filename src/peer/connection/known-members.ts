import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { discard } from '../../core/debug-log.ts'
import { replaceFile } from '../../core/files/replace-file.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { Status } from '../../network/membership/status.ts'
import { byReach } from '../../network/reach.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import type { RunPaths } from '../../run/checkpoint/run-directory.ts'

const MAX_MEMBERS = 8

/** A member that was silent for this long makes room for another. */
const SILENT_MS = 60_000

/** The addresses that are safe to pass on. Members choose their addresses, and users paste invitations into a shell. */
const PLAIN_ADDRESS = /^\/(ip|dns)[46]?\/[\w.:-]+\/tcp\/\d+\/p2p\/\w+(\/p2p-circuit\/p2p\/\w+)?$/

/** Returns the plain address of a peer that most others can use. */
export const plainAddressOf = (peer: PeerId, addresses: readonly string[]): string | undefined =>
  addresses.filter(each => PLAIN_ADDRESS.test(each) && each.endsWith(`/${peer}`)).toSorted(byReach)[0]

const fileOf = ({ root }: RunPaths): string => join(root, 'members.txt')

/**
 * Returns the stored addresses of some members, the latest to join first. They are only hints, so a missing or damaged
 * file is no error.
 */
export async function readKnownMembers(paths: RunPaths): Promise<string[]> {
  const text = await readFile(fileOf(paths), 'utf8').catch(() => '')
  return text.split('\n', MAX_MEMBERS).filter(line => PLAIN_ADDRESS.test(line))
}

/** Milliseconds between attempts to reach a member of the last session. */
const REDIAL_MS = { first: 1000, last: 15_000 }

/**
 * Dials a member of the last session until it is connected in any way. After a power cut it may start later than this
 * peer, and be the only one whose address still holds.
 */
export async function redial(
  { transport, clock }: { transport: Transport; clock: Clock },
  address: string,
  signal: AbortSignal,
): Promise<void> {
  const peer = address.split('/').at(-1)!
  for (let ms = REDIAL_MS.first; !transport.connected().includes(peer); ms = Math.min(2 * ms, REDIAL_MS.last)) {
    await transport.dial(address, signal).catch(() => {}) // It is dialled again after the pause.
    await clock.sleep(ms, signal)
  }
}

/** Stores the addresses of a few members, so that later invitations and restarts do not depend on the founder. */
export class KnownMembers implements AsyncDisposable {
  readonly #clock: Pick<Clock, 'now'>
  readonly #path: string
  readonly #members = new Map<PeerId, { address: string; heardAt: number }>()
  #saving = Promise.resolve()
  #isQueued = false

  constructor(clock: Pick<Clock, 'now'>, paths: RunPaths) {
    this.#clock = clock
    this.#path = fileOf(paths)
  }

  receive(peer: PeerId, { addresses }: Pick<Status, 'addresses'>): void {
    const now = this.#clock.now()
    for (const [id, { heardAt }] of this.#members) {
      if (now - heardAt <= SILENT_MS) continue
      this.#members.delete(id)
      this.#save()
    }
    const known = this.#members.get(peer)
    if (!known && this.#members.size >= MAX_MEMBERS) return
    const address = plainAddressOf(peer, addresses)
    if (address === undefined) return
    this.#members.set(peer, { address, heardAt: now })
    if (address !== known?.address) this.#save()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#saving
  }

  #save(): void {
    if (this.#isQueued) return
    this.#isQueued = true
    this.#saving = this.#saving.then(async () => {
      this.#isQueued = false
      const lines = Array.from(this.#members.values(), ({ address }) => `${address}\n`).reverse()
      await replaceFile(this.#path, temporary => writeFile(temporary, lines)).catch(discard('saving known members')) // training goes on without hints
    })
  }
}
