import * as z from 'zod'
import { decodeBase64, encodeBase64 } from '../../core/bytes/base64.ts'
import { usage } from '../../core/errors.ts'
import type { PeerId } from '../transport.ts'
import type { Admitted } from './credential.ts'
import { isSignedBy, type SigningKey } from './signatures.ts'
import type { Ticket } from './ticket.ts'

/** The largest number of entries, so that a list fits into one message. */
const MAX_REVOKED = 1000

/** Who is no longer admitted to a run: serials of tickets, ids of peers and what `removalOf` adds, signed by the run's key. It only grows. */
export const revocationsSchema = z.strictObject({
  revoked: z.array(z.string().max(64)).max(MAX_REVOKED),
  signature: z.base64().max(88),
})

export type Revocations = z.infer<typeof revocationsSchema>

/** The entry that ends a run. As an entry of this list, the order reaches every member at its next connection. */
export const endOf = (run: string): string => `end ${run}`

/** The entry that orders a run's first, second or later rollback. @param target the name of the model to return to */
export const rollbackOf = (run: string, number: number, target: string): string => `rollback ${run} ${number} ${target}`

const rollbackEntries = (list: Revocations | undefined, run: string): string[] =>
  list?.revoked.filter(entry => entry.startsWith(`rollback ${run} `)) ?? []

export const rollbacksIn = (list: Revocations | undefined, run: string): number => rollbackEntries(list, run).length

/** The name of the model that the latest rollback returns to. */
export const rollbackTargetIn = (list: Revocations | undefined, run: string): string | undefined =>
  rollbackEntries(list, run).at(-1)?.split(' ')[3]

/** The entry that lets a lost stage, slice or expert begin anew, for the first, second or later time. */
export const resetOf = (run: string, part: string, number: number): string => `reset ${run} ${part} ${number}`

export const resetsIn = (list: Revocations | undefined, run: string, part: string): number =>
  list?.revoked.filter(entry => entry.startsWith(`reset ${run} ${part} `)).length ?? 0

/** The entries that are left free when members are named, for later removals and orders. */
const SPARE = 200

/**
 * The entries that remove a site, and close all tickets so far that are not for one peer.
 * @param members who may go on with a closed ticket. If the list cannot hold all, the last need a new one.
 */
export function removalOf(list: Revocations | undefined, site: PeerId, members: readonly PeerId[]): string[] {
  const known = new Set([...(list?.revoked ?? []), site])
  // The order is repeated until a member hears it. That must not admit anybody else.
  if (known.has(`closed ${site}`)) return [site]
  const named = [...new Set(members)].filter(peer => !known.has(peer) && !known.has(`member ${peer}`))
  const room = Math.max(0, MAX_REVOKED - SPARE - known.size)
  return [site, `closed ${site}`, ...named.slice(0, room).map(peer => `member ${peer}`)]
}

/** The generation of the tickets that are still open to new identities. */
export const generationOf = (entries: readonly string[] = []): number =>
  entries.filter(entry => entry.startsWith('closed ')).length

/** The entries of a list that say who is admitted, without its orders, which concern one run only. */
export const excludedBy = (list: Revocations | undefined): string[] =>
  list?.revoked.filter(entry => !/^(end|rollback|reset) /.test(entry)) ?? []

/** Adds entries to a list, and signs the result. @throws MurmurError `USAGE` if the list is full */
export function revoke(key: SigningKey, run: string, before: readonly string[], ...entries: string[]): Revocations {
  const revoked = [...new Set([...before, ...entries])]
  if (revoked.length > MAX_REVOKED)
    throw usage(`Expected at most ${MAX_REVOKED} revocations: start the run in another directory, with a new key`)
  return { revoked, signature: encodeBase64(key.sign(statement(run, revoked))) }
}

/** Whether a list was signed by the run's key. */
export function isGenuine(
  { revoked, signature }: Revocations,
  { run, runKey }: Pick<Ticket, 'run' | 'runKey'>,
): boolean {
  return isSignedBy(runKey, statement(run, revoked), decodeBase64(signature))
}

export type Exclusion = 'revoked' | 'closed'

/** Returns why these entries keep out a peer with this ticket, if they do. */
export function exclusionOf(
  entries: readonly string[] = [],
  peer: PeerId,
  { serial, generation = Infinity }: Omit<Admitted, 'expires'>,
): Exclusion | undefined {
  if (entries.includes(serial) || entries.includes(peer)) return 'revoked'
  return generation < generationOf(entries) && !entries.includes(`member ${peer}`) ? 'closed' : undefined
}

function statement(run: string, revoked: readonly string[]): string {
  return `murmuration revoked 1\n${run}\n${revoked.join('\n')}`
}
