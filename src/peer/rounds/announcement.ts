import { join } from 'node:path'
import * as z from 'zod'
import { decodeBase64, encodeBase64 } from '../../core/bytes/base64.ts'
import { readStored, writeStored } from '../../core/files/stored-json.ts'
import { excludedBy } from '../../network/access/revocations.ts'
import { isSignedBy, type SigningKey } from '../../network/access/signatures.ts'
import { parseJson } from '../../network/messages.ts'
import { MAX_ADDRESSES } from '../../run/access/invitation.ts'
import { readRevocations } from '../../run/access/run-key.ts'
import type { RunPaths } from '../../run/checkpoint/run-directory.ts'
import { adoptedSchema } from '../../run/checkpoint/stored-rounds.ts'
import { migrateAnnouncement } from '../../run/migrations/announcement.ts'
import { modelHash } from '../../run/records/report-schema.ts'

// An announcement is the organizer's signed message to the enrolled sites: which round is open, which model is current,
// and who is removed. The newest one says all that a site needs, so a site that missed some skips them.

/** The most bytes of an announcement: enough for two specifications and a full list of revocations. */
export const MOST_ANNOUNCED_BYTES = 512 * 1024

const announcementSchema = z.object({
  /** The announcement's number. Higher ones replace lower ones, so an old announcement cannot be replayed. */
  sequence: z.int().min(1),
  round: z
    .object({
      number: z.int().min(1),
      run: z.string().regex(/^[0-9a-f]{32}$/),
      /** The round's specification, in canonical form. */
      specification: z.string(),
      addresses: z.array(z.string()).max(MAX_ADDRESSES),
      /** The time until which sites get a ticket, in milliseconds since the Unix epoch. */
      deadline: z.number().min(0).max(8e15),
      /** The least number of sites. Fewer do not begin the round, and a model of fewer is not signed. */
      minimum: z.int().min(1),
      /** Whether the round has finished, or was called off. */
      isOver: z.boolean(),
      /** Whether sites have trained the round to its end, so that it cannot be resumed. */
      isFinished: z.boolean().optional(),
    })
    .optional(),
  /** The model that all sites should offer. `parameters` is the hash of its checkpoint's values. */
  adopted: adoptedSchema.extend({ specification: z.string(), parameters: modelHash }).optional(),
  /** The round up to which all are undone. It counts while no model is adopted. */
  undone: z.int().min(1).optional(),
  /** A first model that too few sites finished. The next round starts from it, for lack of another. */
  unsigned: modelHash.optional(),
  /** The ids of removed peers, and the serials of revoked tickets. */
  removed: z.array(z.string()),
})

export type Announcement = z.output<typeof announcementSchema>
export type AnnouncedRound = NonNullable<Announcement['round']>

export interface SignedAnnouncement {
  text: string
  signature: string
  /** Whether another holder of the key has signed a different announcement with the same sequence. */
  isDisputed?: boolean | undefined
}

const stored = z.object({ text: z.string(), signature: z.base64(), isDisputed: z.boolean().optional() })

const fileOf = ({ root }: RunPaths): string => join(root, 'announcement.json')
const statement = (text: string): string => `murmuration announcement 1\n${text}`

const contentOf = (text: string): Announcement | undefined =>
  z.preprocess(migrateAnnouncement, announcementSchema).safeParse(parseJson(new TextEncoder().encode(text))).data

export type KnownAnnouncement = Announcement & SignedAnnouncement

/** Returns the content of an announcement, or undefined unless the key has signed it. */
export function verified(signed: SignedAnnouncement, publicKey: Uint8Array): KnownAnnouncement | undefined {
  const content =
    isSignedBy(publicKey, statement(signed.text), decodeBase64(signed.signature)) && contentOf(signed.text)
  return content ? { ...content, ...signed } : undefined
}

/**
 * Returns the announcement that a directory has stored, if any.
 * @throws MurmurError `RECORD_INVALID`, `FORMAT_TOO_NEW`, `STORAGE_FAILED`
 */
export async function readAnnouncement(paths: RunPaths): Promise<KnownAnnouncement | undefined> {
  const signed = await readStored('announcement', fileOf(paths), stored)
  const content = signed && contentOf(signed.text)
  return content && { ...content, ...signed }
}

export function saveAnnouncement(paths: RunPaths, { text, signature, isDisputed }: SignedAnnouncement): Promise<void> {
  return writeStored('announcement', fileOf(paths), { text, signature, isDisputed })
}

/**
 * Signs and stores the next announcement: the last one with these changes, and with all whom this directory knows to be
 * removed.
 */
export async function announce(
  paths: RunPaths,
  key: SigningKey,
  changes: Partial<Pick<Announcement, 'round' | 'adopted' | 'undone' | 'unsigned'>>,
): Promise<void> {
  const { sequence = 0, round, adopted, undone, unsigned, removed = [] } = (await readAnnouncement(paths)) ?? {}
  const all = new Set([...removed, ...excludedBy(await readRevocations(paths))])
  const next: Announcement = { sequence: sequence + 1, round, adopted, undone, unsigned, removed: [...all], ...changes }
  const text = JSON.stringify(next)
  await saveAnnouncement(paths, { text, signature: encodeBase64(key.sign(statement(text))) })
}
