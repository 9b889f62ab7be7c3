import { readFile } from 'node:fs/promises'
import { MurmurError, usage } from '../../core/errors.ts'
import { refuseNewer } from '../../core/files/refuse-newer.ts'
import { isErrno, storageError } from '../../core/files/storage.ts'
import { generationOf, revoke } from '../../network/access/revocations.ts'
import type { SigningKey } from '../../network/access/signatures.ts'
import { serialOf, ticketForAll, ticketForOne } from '../../network/access/ticket.ts'
import type { PeerId } from '../../network/transport.ts'
import {
  addressesOf,
  formatInvitation,
  type Invitation,
  MAX_ADDRESSES,
  parseInvitation,
} from '../../run/access/invitation.ts'
import { groupId, meshId, readRevocations, readRunKey, saveRevocations } from '../../run/access/run-key.ts'
import { type RunPaths, readRunSpecification, runPaths } from '../../run/checkpoint/run-directory.ts'
import { runId } from '../../run/specification/run-id.ts'
import { readKnownMembers } from '../connection/known-members.ts'
import { withAlternates } from '../connection/own-invitations.ts'
import { readRemoved } from './enrolled-sites.ts'
import { enrol } from './enrolment.ts'

export interface InviteInit {
  /** When the access of all who come with the invitation ends, in seconds since the Unix epoch. @default never */
  expires?: number
  /** The one peer that the invitation is for. @default everybody who has it */
  peer?: PeerId
  /** Where peers or bootstrap nodes listen, or will. @default this peer's last addresses and those of some members */
  addresses?: readonly string[]
  /** Whether the invitation is for all rounds, with `murmur join --stay`. @default false */
  stay?: boolean | undefined
}

export interface OwnInvitation {
  invitation: string
  /** The serial by which the invitation can be revoked. */
  serial: string
}

/**
 * Makes an invitation to the run in a directory, or to the mesh of a service, whether its peer runs now or not.
 * @throws MurmurError `USAGE` if this is not the directory of the peer that started the run; `STORAGE_FAILED`
 */
export async function invite(
  directory: string,
  { expires, peer, addresses, stay }: InviteInit,
): Promise<OwnInvitation> {
  if (addresses && addresses.length > MAX_ADDRESSES)
    throw usage(`Expected at most ${MAX_ADDRESSES} addresses, got ${addresses.length}`)
  const paths = runPaths(directory)
  const { key, run: present } = await ownRun(paths)
  const run = stay ? groupId(key.publicKey) : present
  if (stay) await enrol(paths)
  const generation = generationOf(stay ? [...(await readRemoved(paths))] : (await readRevocations(paths))?.revoked)
  const ticket =
    peer === undefined ? ticketForAll(key, run, expires, generation) : ticketForOne(key, run, peer, expires)
  return {
    invitation: formatInvitation(addresses ?? (await knownAddresses(paths)), run, ticket),
    serial: serialOf(ticket),
  }
}

/**
 * Signs entries into the run's list of revocations. A running peer notices and tells the others.
 * @throws MurmurError as `invite` does
 */
export async function excludeFromRun(directory: string, entries: readonly string[]): Promise<void> {
  const paths = runPaths(directory)
  const { key, run } = await ownRun(paths)
  await saveRevocations(paths, revoke(key, run, (await readRevocations(paths))?.revoked ?? [], ...entries))
}

/**
 * Returns the key in a directory, and the id of the run or mesh that it signs for.
 * @throws MurmurError `USAGE` if the directory lacks the key
 */
export async function ownRun(paths: RunPaths): Promise<{ key: SigningKey; run: string }> {
  const key = await readRunKey(paths)
  const specification = await readRunSpecification(paths)
  if (key) return { key, run: specification ? runId(specification) : meshId(key) }
  const message = specification
    ? `${paths.root} lacks the key of its run: only the peer that started a private run can invite and revoke, or end the run`
    : `${paths.root} holds no run: pass the directory of the peer that started it, or before the first start its run.yaml and --address`
  throw new MurmurError({ code: 'USAGE', message, details: { path: paths.root } })
}

/** Returns the addresses for a new invitation: this peer's last ones, and those of some members. */
export async function knownAddresses(paths: RunPaths): Promise<string[]> {
  const own = await lastInvitation(paths)
  const members = await readKnownMembers(paths)
  return withAlternates(own.address, [...members.slice(0, 1), ...addressesOf(own), ...members])
}

/** Returns the peer's stored invitation, which says where it can be reached, or could when it last ran. */
export async function lastInvitation({ invitations: path, root }: RunPaths): Promise<Invitation> {
  await refuseNewer('invitations', path)
  try {
    const [first = ''] = (await readFile(path, 'utf8')).split('\n')
    if (first !== '') return parseInvitation(first)
  } catch (error) {
    if (!isErrno(error, 'ENOENT')) throw storageError('read', path, error)
  }
  const message = `The run in ${root} has not been reachable yet: start it first, or say with --address where it will listen`
  throw new MurmurError({ code: 'USAGE', message, details: { path } })
}
