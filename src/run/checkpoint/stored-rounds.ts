import { readdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import * as z from 'zod'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { readStored, writeStored } from '../../core/files/stored-json.ts'
import { modelHash } from '../records/report-schema.ts'
import { runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { listCheckpoints } from './checkpoint.ts'
import { readProgress } from './checkpoint-file.ts'
import { deliveredBest } from './delivered-model.ts'
import { ROUNDS, readRunSpecification, runPaths } from './run-directory.ts'

/**
 * A round that a run directory holds: the present one, or an earlier one below `rounds/`. A round is a run of its own
 * that starts from the result of the one before.
 */
export interface StoredRound {
  round: number
  directory: string
  run: string
  specification: RunSpecification
  /** The path of the round's newest checkpoint. */
  checkpoint: string | undefined
  /** The path of the model to use: the one in best/ if the round ended with that choice, or else `checkpoint`. */
  delivered: string | undefined
  /** The hash of the round's final model, which also names a round that delivers another; undefined until it has finished. */
  model: string | undefined
}

export type FinishedRound = StoredRound & { checkpoint: string; delivered: string; model: string }

export const hasFinished = (kept: StoredRound): kept is FinishedRound => kept.model !== undefined

/** Names the model that a directory offers, until a round after `round` finishes. */
export const adoptedSchema = z.object({ model: modelHash, round: z.int().min(0) })

/** Without a model, all rounds up to `round` are undone. */
const adoptedOrNone = adoptedSchema.extend({ model: modelHash.nullable() })

export type Adopted = z.output<typeof adoptedOrNone>

const adoptedPath = (root: string): string => join(root, 'adopted.json')

/** Returns the names of the folders below `rounds/`, the oldest first. */
export async function earlierRoundNames(root: string): Promise<string[]> {
  const names = await readdir(join(root, ROUNDS)).catch(() => []) // the folder is absent in the first round
  return names.filter(name => /^\d+(-\d+)?$/.test(name)).sort(new Intl.Collator('en', { numeric: true }).compare)
}

/**
 * Reads the round that a directory itself holds. Needs no lock.
 * @param onUnreadable gets the error of a checkpoint that cannot be read, and may throw it @default such a round names no model
 * @returns undefined if the directory holds no run
 * @throws MurmurError `FORMAT_TOO_NEW`, `SPECIFICATION_INVALID`
 */
export async function readRound(
  directory: string,
  onUnreadable: (error: unknown) => undefined = unlessTooNew,
): Promise<StoredRound | undefined> {
  const paths = runPaths(directory)
  const specification = await readRunSpecification(paths)
  if (!specification) return undefined
  const [newest] = await listCheckpoints(paths.checkpoints)
  const checkpoint = newest && join(paths.checkpoints, newest.name)
  // A checkpoint may be damaged, or just have made room for the next. Whoever opens it reports that.
  const found = checkpoint === undefined ? undefined : await readProgress(checkpoint).catch(onUnreadable)
  const run = runId(specification)
  const model = found?.runId === run ? found.progress?.result?.model : undefined
  const delivered = (await deliveredBest(paths.root, model)) ?? checkpoint
  return { round: specification.round ?? 1, directory: paths.root, run, specification, checkpoint, delivered, model }
}

function unlessTooNew(error: unknown): undefined {
  if (isErrorCode(error, 'FORMAT_TOO_NEW') || !(error instanceof MurmurError)) throw error
}

/**
 * Returns the rounds of a run directory, sorted by number. Among those of one number, the directory's own comes last.
 */
export async function storedRounds(root: string): Promise<StoredRound[]> {
  const kept: StoredRound[] = []
  for (const name of await earlierRoundNames(root)) {
    const found = await readRound(join(root, ROUNDS, name)).catch(unlessTooNew)
    if (found) kept.push(found)
  }
  const present = await readRound(root)
  return [...kept, ...(present ? [present] : [])].sort((a, b) => a.round - b.round)
}

/**
 * Returns the round whose model a directory offers: its last finished one that is no trial, unless another was adopted
 * since.
 */
export async function currentRound(root: string): Promise<FinishedRound | undefined> {
  const [present, adopted] = [await readRound(root), await readAdopted(root)]
  const counts = (kept: StoredRound): kept is FinishedRound =>
    hasFinished(kept) && !kept.specification.origin?.trial && kept.round > lastUndone(adopted)
  if (present && counts(present) && present.round > (adopted?.round ?? 0)) return present
  const finished = (await storedRounds(root)).filter(hasFinished)
  return (
    finished.findLast(({ model }) => model === adopted?.model) ??
    (present && counts(present) ? present : finished.findLast(counts))
  )
}

/** Returns the round whose model a directory gives to commands: the current one, or else the one under way. */
export const offeredRound = async (root: string): Promise<StoredRound | undefined> =>
  (await currentRound(root)) ?? (await readRound(root))

/** Returns the folder with the model of a directory's own round, if that round is undone. */
export async function undoneFolder(root: string): Promise<string | undefined> {
  const undone = lastUndone(await readAdopted(root))
  const present = undone > 0 ? await readRound(root) : undefined
  return present?.delivered && present.round <= undone ? dirname(present.delivered) : undefined
}

/**
 * Refuses a run directory whose rounds are all undone, perhaps because their data should not have been used. Any other
 * path passes, also a folder of that directory.
 * @throws MurmurError `USAGE`
 */
export async function refuseUndone(path: string): Promise<void> {
  const folder = await undoneFolder(path)
  if (!folder) return
  const message = `All rounds in ${path} are undone: train another, or pass ${folder} for the undone model`
  throw new MurmurError({ code: 'USAGE', message, details: { path, folder } })
}

/** @throws MurmurError `USAGE` if that round has not finished, or has been removed from the directory */
export async function finishedRound(root: string, round: number): Promise<FinishedRound> {
  const finished = (await storedRounds(root)).filter(hasFinished)
  const found = finished.findLast(kept => kept.round === round)
  if (found) return found
  const known = [...new Set(finished.map(kept => kept.round))].join(', ') || 'none'
  const message = `${root} holds no finished round ${round}; its finished rounds are: ${known}`
  throw new MurmurError({ code: 'USAGE', message, details: { path: root, round } })
}

/** Returns the number of the round up to which all are undone, or 0. */
export const lastUndone = (adopted: Adopted | undefined): number => (adopted?.model === null ? adopted.round : 0)

export const readAdopted = (root: string): Promise<Adopted | undefined> =>
  readStored('adopted', adoptedPath(root), adoptedOrNone)

export const writeAdopted = (root: string, { model, round }: Adopted): Promise<void> =>
  writeStored('adopted', adoptedPath(root), { model, round })
