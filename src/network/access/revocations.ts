import * as z from 'zod'
import { decodeBase64, encodeBase64 } from '../../core/base64.ts'
import { MurmurError } from '../../core/errors.ts'
import type { PeerId } from '../transport.ts'
import { isSignedBy, type SigningKey } from './signatures.ts'
import type { Ticket } from './ticket.ts'

/** The largest number of entries, so that a list fits into one message. */
const MAX_REVOKED = 1000

/** Who is no longer admitted to a run: serials of tickets and ids of peers, signed by the run's key. It only grows. */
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

/** The revoked peers and tickets of a list, without its orders, which concern one run only. */
export const excludedBy = (list: Revocations | undefined): string[] =>
  list?.revoked.filter(entry => !entry.includes(' ')) ?? []

/** Adds an entry to a list, and signs the result. @throws MurmurError `USAGE` if the list is full */
export function revoke(key: SigningKey, run: string, before: readonly string[], entry: string): Revocations {
  const revoked = [...new Set([...before, entry])]
  if (revoked.length > MAX_REVOKED) {
    const message = `Expected at most ${MAX_REVOKED} revocations: start the run in another directory, with a new key`
    throw new MurmurError({ code: 'USAGE', message })
  }
  return { revoked, signature: encodeBase64(key.sign(statement(run, revoked))) }
}

/** Whether a list was signed by the run's key. */
export function isGenuine(
  { revoked, signature }: Revocations,
  { run, runKey }: Pick<Ticket, 'run' | 'runKey'>,
): boolean {
  return isSignedBy(runKey, statement(run, revoked), decodeBase64(signature))
}

export function isRevoked(list: Revocations | undefined, peer: PeerId, serial: string): boolean {
  return list !== undefined && (list.revoked.includes(serial) || list.revoked.includes(peer))
}

function statement(run: string, revoked: readonly string[]): string {
  return `murmuration revoked 1\n${run}\n${revoked.join('\n')}`
}
