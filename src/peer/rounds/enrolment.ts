import { existsSync } from 'node:fs'
import { join } from 'node:path'
import * as z from 'zod'
import { MurmurError } from '../../core/errors.ts'
import { readStored, writeStored } from '../../core/files/stored-json.ts'
import type { SigningKey } from '../../network/access/signatures.ts'
import { decodeTicket, encodeTicket, notAdmitted, type Ticket, ticketForOne } from '../../network/access/ticket.ts'
import type { PeerId } from '../../network/transport.ts'
import { addressesOf, formatInvitation, type Invitation, parseInvitation } from '../../run/access/invitation.ts'
import { groupId, readRunKey } from '../../run/access/run-key.ts'
import type { RunPaths } from '../../run/checkpoint/run-directory.ts'
import { hasLeft } from '../sites/left-file.ts'

// A site enrols (`join --stay`) with a ticket for the run's key instead of for one run. That admits it to no training:
// it lets the site hear announcements, and ask a holder of the key for each round's own ticket.

const contents = z.object({
  /** The standing invitation. Absent at the organizer, which has the key instead. */
  invitation: z.string().optional(),
  /** The ticket for the latest round that the site was admitted to. */
  admission: z.object({ run: z.string(), ticket: z.string() }).optional(),
})

/** How a directory's site belongs to the rounds of one key. */
export interface Enrolment {
  /** The id that the site's tickets are signed for, in the place of a run's id. */
  group: string
  publicKey: Uint8Array
  /** The signing key, if this site holds it. */
  key: SigningKey | undefined
  /** The addresses in the site's invitation. */
  addresses: readonly string[]
  ticketOf(peer: PeerId): Ticket
}

const fileOf = ({ root }: RunPaths): string => join(root, 'enrolment.json')
const read = (paths: RunPaths) => readStored('enrolment', fileOf(paths), contents)
const write = (paths: RunPaths, content: z.output<typeof contents>): Promise<void> =>
  writeStored('enrolment', fileOf(paths), content, 0o600)

export const isEnrolled = (paths: RunPaths): boolean => existsSync(fileOf(paths))

/** Returns the path of the lock that is held for as long as `join --stay` runs. */
export const stayLock = ({ lock }: RunPaths): string => `${lock}-stay`

/** Whether an invitation is for all rounds, not for one run. */
export const isStanding = ({ run, ticket }: Invitation): boolean =>
  ticket !== undefined && run === groupId(ticket.runKey)

export function enrolmentOf(invitation: Invitation, key?: SigningKey): Enrolment {
  const ticket = invitation.ticket!
  const own = key && groupId(key.publicKey) === ticket.run ? key : undefined
  return {
    group: ticket.run,
    publicKey: ticket.runKey,
    key: own,
    addresses: addressesOf(invitation),
    ticketOf: peer => (own ? ticketForOne(own, ticket.run, peer) : ticket),
  }
}

/**
 * Returns a directory's enrolment, or undefined if its site is not enrolled.
 * @throws MurmurError `RECORD_INVALID`, `STORAGE_FAILED`
 */
export async function readEnrolment(paths: RunPaths): Promise<Enrolment | undefined> {
  const stored = await read(paths)
  if (!stored) return undefined
  const key = await readRunKey(paths)
  if (stored.invitation !== undefined) return enrolmentOf(parseInvitation(stored.invitation), key)
  if (!key) return undefined
  const group = groupId(key.publicKey)
  return { group, publicKey: key.publicKey, key, addresses: [], ticketOf: peer => ticketForOne(key, group, peer) }
}

/**
 * Enrols a directory's site.
 * @param invitation a standing invitation, which is for all rounds; undefined at a holder of the key
 * @throws MurmurError `RUN_MISMATCH` if it is enrolled under another key
 */
export async function enrol(paths: RunPaths, invitation?: Invitation): Promise<void> {
  const [stored, before] = [await read(paths), await readEnrolment(paths)]
  if (!invitation) return await write(paths, stored ?? {})
  if (before && before.group !== invitation.run) {
    const message = `${paths.root} is enrolled with another organizer's key: use another --directory`
    throw new MurmurError({ code: 'RUN_MISMATCH', message, details: { path: paths.root } })
  }
  await write(paths, {
    ...stored,
    invitation: formatInvitation(addressesOf(invitation), invitation.run!, invitation.ticket),
  })
}

/** @throws MurmurError `NOT_ADMITTED` if the site has ended its enrolment */
export function requireStaying({ root }: RunPaths, { group }: Enrolment): void {
  if (hasLeft(root, group))
    throw notAdmitted('This site has left all rounds for good: enrol as a new site, with another --directory')
}

/** Returns the site's ticket for a round, once a holder of the key has given it one. */
export async function readAdmission(paths: RunPaths, run: string): Promise<Ticket | undefined> {
  const { admission } = (await read(paths)) ?? {}
  return admission?.run === run ? decodeTicket(admission.ticket, run) : undefined
}

export async function saveAdmission(paths: RunPaths, ticket: Ticket): Promise<void> {
  await write(paths, { ...(await read(paths)), admission: { run: ticket.run, ticket: encodeTicket(ticket) } })
}
