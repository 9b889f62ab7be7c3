import { basename, dirname, join, resolve } from 'node:path'
import * as z from 'zod'
import { readStored, writeStored } from '../../core/files/stored-json.ts'
import { AUDIENCES, type SharedWith } from '../../core/model/audience.ts'
import { formerSharing } from '../migrations/sharing.ts'
import { dataFiles } from '../specification/data-files.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { ROUNDS, readRunSpecification, runPaths } from './run-directory.ts'
import { currentRound, readRound } from './stored-rounds.ts'

const contents = z.object({ sharedWith: z.enum(AUDIENCES), isAlone: z.literal(true).optional() })
const fileOf = (directory: string): string => join(directory, 'sharing.json')

/** @throws MurmurError `RECORD_INVALID`, `FORMAT_TOO_NEW`, `STORAGE_FAILED` */
export const readRecordedSharing = async (directory: string): Promise<SharedWith | undefined> =>
  (await readStored('sharing', fileOf(directory), contents))?.sharedWith

/**
 * Returns who may get the model in a directory; undefined if it holds none.
 * @throws MurmurError `RECORD_INVALID`, `FORMAT_TOO_NEW`, `STORAGE_FAILED`
 */
export async function readSharing(directory: string): Promise<SharedWith | undefined> {
  if (!(await readRound(directory))?.checkpoint && !(await currentRound(directory))) return undefined
  const paths = runPaths(directory)
  const folder = dirname(resolve(directory))
  return (
    (await readRecordedSharing(directory)) ??
    // A stored round without a record of its own has the audience of its series.
    (basename(folder) === ROUNDS ? await readSharing(dirname(folder)) : undefined) ??
    (await formerSharing(paths, (await readRunSpecification(paths))!))
  )
}

/** Returns who may get a checkpoint. If its run directory does not say, one that has learned from files counts as private. */
export async function sharingOf(opened: { path: string; specification: RunSpecification }): Promise<SharedWith> {
  // A damaged record must not keep a model from being used at home.
  const recorded = await readSharing(dirname(dirname(resolve(opened.path)))).catch(() => 'nobody' as const)
  return recorded ?? (dataFiles(opened.specification).length > 0 ? 'nobody' : 'anyone')
}

/**
 * Whether the last start in a directory trained without other sites. Its model's audience does not show that, since a
 * model of the bundled text is public.
 * @throws MurmurError `RECORD_INVALID`, `FORMAT_TOO_NEW`, `STORAGE_FAILED`
 */
export async function wasTrainedAlone(directory: string): Promise<boolean> {
  const isAlone = (await readStored('sharing', fileOf(directory), contents))?.isAlone
  return isAlone ?? (await readSharing(directory)) === 'nobody'
}

/**
 * @param isAlone whether this start trains without other sites
 * @throws MurmurError `STORAGE_FAILED`
 */
export const recordSharing = (directory: string, sharedWith: SharedWith, isAlone = false): Promise<void> =>
  writeStored('sharing', fileOf(directory), { sharedWith, ...(isAlone && sharedWith !== 'nobody' && { isAlone }) })
