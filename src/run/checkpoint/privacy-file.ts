import { readFile, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import * as z from 'zod'
import type { PrivateSteps } from '../../compute/privacy/accountant.ts'
import {
  checkPrivacy,
  type PrivacyOptions,
  type PrivacySettings,
  privacySettings,
  unsuited,
} from '../../compute/privacy/privacy-settings.ts'
import { MurmurError, usage } from '../../core/errors.ts'
import { replaceFile } from '../../core/files/replace-file.ts'
import { isErrno, storageError, syncDirectory } from '../../core/files/storage.ts'
import { maySend } from '../../core/mesh/disclosure-categories.ts'
import { FORMAT_VERSIONS, parseStored } from '../../core/stored-formats.ts'
import { listCheckpoints } from './checkpoint.ts'
import { ROUNDS, type RunPaths, runPaths } from './run-directory.ts'
import { earlierRoundNames } from './stored-rounds.ts'

/** Records what a site has spent of its differential-privacy budget, so that a restart does not forget it. */
export interface PrivacyLedger {
  /** The steps of all sessions before this one. */
  readonly spent: readonly PrivateSteps[]
  /** Replaces the record, which is durable once the promise resolves. @throws MurmurError `STORAGE_FAILED` */
  write(spent: readonly PrivateSteps[]): Promise<void>
}

const contents = z.strictObject({
  settings: privacySettings,
  spent: z.array(
    z.strictObject({ rate: z.number().gt(0).max(1), noise: z.number().gt(0), steps: z.int().nonnegative() }),
  ),
})

/** A peer's privacy settings, and the record of what it has spent on its data. */
export interface StoredPrivacy {
  settings: PrivacySettings
  ledger: PrivacyLedger
}

/**
 * Opens the privacy settings and ledger of a run directory. The ledger stays whatever settings are given, and stored
 * settings hold until others are given.
 * @returns undefined if the peer does not protect its data
 * @throws MurmurError `USAGE` if it has trained without protection before; `RECORD_INVALID`, `STORAGE_FAILED`
 */
export async function openPrivacy(
  paths: RunPaths,
  given: PrivacyOptions | undefined,
): Promise<StoredPrivacy | undefined> {
  const kept = await readPrivacy(paths.privacy)
  const settings = given ? checkPrivacy(given) : kept?.settings
  if (!settings) return undefined
  if (!kept && (await listCheckpoints(paths.checkpoints)).length > 0) {
    throw unsuited(`a run directory that has not trained without it, got ${paths.root}: choose another --directory`)
  }
  const write: PrivacyLedger['write'] = spent => writePrivacy(paths.privacy, { settings, spent: [...spent] })
  return { settings, ledger: { spent: kept?.spent ?? [], write } }
}

/**
 * Refuses to let a site with differential privacy offer its data files.
 * @throws MurmurError `USAGE`, also if only its directory remembers `--privacy`
 */
export async function refuseFilesIfPrivate(paths: RunPaths, given: PrivacyOptions | undefined): Promise<void> {
  const isPrivate = Boolean(given ?? (await readPrivacy(paths.privacy)))
  if (maySend('files', { isPrivate, sharesMetrics: true })) return
  throw usage("--share-text hands out this site's data files, which --privacy is meant to protect: leave it out")
}

/** Copies the ledger: what a run has spent also counts for the one that continues it with other settings. */
export async function inheritPrivacy(from: RunPaths, to: RunPaths): Promise<void> {
  const kept = await readPrivacy(from.privacy)
  if (kept) await writePrivacy(to.privacy, kept)
}

/**
 * Returns what was spent when the current round began. It only guides the choice of noise: the ledger enforces the
 * budget.
 */
export async function spentInEarlierRounds({ root }: RunPaths): Promise<PrivacyLedger['spent'] | undefined> {
  const last = (await earlierRoundNames(root)).at(-1)
  return last ? (await readPrivacy(runPaths(join(root, ROUNDS, last)).privacy))?.spent : undefined
}

/** Reads a privacy file; undefined if there is none. @throws MurmurError `RECORD_INVALID`, `STORAGE_FAILED` */
export async function readPrivacy(path: string): Promise<z.output<typeof contents> | undefined> {
  try {
    return contents.parse(parseStored('privacy', path, await readFile(path, 'utf8')))
  } catch (error) {
    if (isErrno(error, 'ENOENT')) return undefined
    if (!(error instanceof z.ZodError)) {
      throw storageError('read what is spent of the privacy budget', path, error)
    }
    const message = `${path} does not say what is spent of the privacy budget: restore it, or choose another --directory`
    throw new MurmurError({ code: 'RECORD_INVALID', message, details: { path } })
  }
}

async function writePrivacy(path: string, value: z.output<typeof contents>): Promise<void> {
  try {
    const text = `${JSON.stringify({ version: FORMAT_VERSIONS.privacy, ...value }, undefined, 2)}\n`
    await replaceFile(path, temporary => writeFile(temporary, text, { flush: true }))
    await syncDirectory(dirname(path))
  } catch (error) {
    throw storageError('write what is spent of the privacy budget', path, error)
  }
}
