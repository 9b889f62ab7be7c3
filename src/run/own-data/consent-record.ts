import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import * as z from 'zod'
import { shortHash } from '../../compute/data/personal/distinct-details.ts'
import { renameFile } from '../../core/files/replace-file.ts'
import { failedTo } from '../../core/files/storage.ts'
import { readStored, writeStored } from '../../core/files/stored-json.ts'

// A directory remembers what its user has agreed to let out. It keeps only salted hashes, so it quotes no detail, and
// two sites' records cannot be matched.

const contents = z.object({ salt: z.string(), agreed: z.array(z.string()), question: z.string().optional() })

export interface ConsentRecord {
  /** Whether the directory has any answer stored. */
  isStored: boolean
  has(item: string): boolean
  /** Whether the last question that is still open has shown the user this item. */
  wasShown(item: string): boolean
  /** Adds items. @throws MurmurError `STORAGE_FAILED` */
  agree(items: readonly string[]): Promise<void>
  /** Notes the items of a question, for `wasShown` and `acceptPending`. @throws MurmurError `STORAGE_FAILED` */
  propose(items: readonly string[], question: string): Promise<void>
}

const fileOf = (directory: string): string => join(directory, 'consent.json')
/** The record as it will be if the operator agrees. */
const pendingOf = (directory: string): string => join(directory, 'consent-pending.json')

/** @throws MurmurError `RECORD_INVALID`, `FORMAT_TOO_NEW`, `STORAGE_FAILED` */
export async function readConsent(directory: string): Promise<ConsentRecord> {
  const stored = await readStored('consent', fileOf(directory), contents)
  const salt = stored?.salt ?? randomBytes(16).toString('hex')
  const agreed = new Set(stored?.agreed)
  const shown = new Set((await readStored('consent', pendingOf(directory), contents))?.agreed)
  const hashOf = (item: string): string => shortHash(salt + item)
  const write = (path: string, items: readonly string[], question?: string): Promise<void> =>
    writeStored('consent', path, { salt, agreed: [...agreed.union(new Set(items.map(hashOf)))], question }, 0o600)
  return {
    isStored: stored !== undefined,
    has: item => agreed.has(hashOf(item)),
    wasShown: item => shown.has(hashOf(item)),
    agree: items => write(fileOf(directory), items),
    propose: (items, question) => write(pendingOf(directory), items, question),
  }
}

export const hasPending = (directory: string): boolean => existsSync(pendingOf(directory))

/** Forgets a question that has been settled in another way. @throws MurmurError `STORAGE_FAILED` */
export async function dropPending(directory: string): Promise<void> {
  await rm(pendingOf(directory), { force: true }).catch(failedTo('remove', pendingOf(directory)))
}

/**
 * Agrees to the personal details that last kept an unattended site out of a round.
 * @returns what the site had said of them; undefined if there are none
 * @throws MurmurError `RECORD_INVALID`, `FORMAT_TOO_NEW`, `STORAGE_FAILED`
 */
export async function acceptPending(directory: string): Promise<string | undefined> {
  const pending = await readStored('consent', pendingOf(directory), contents)
  if (pending) await renameFile(pendingOf(directory), fileOf(directory)).catch(failedTo('write', fileOf(directory)))
  return pending?.question
}
