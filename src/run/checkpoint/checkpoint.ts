import { open, readdir, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { renameFile } from '../../core/files/replace-file.ts'
import { isErrno, makeDirectory, storageError, syncDirectory } from '../../core/files/storage.ts'
import type { ModelVersion } from '../../core/model/model-version.ts'
import { splitIndexOf } from '../../core/model/shard-layout.ts'
import { invalidCheckpoint } from '../../pretrained/huggingface/safetensors.ts'
import {
  type CheckpointState,
  type ExpectedCheckpoint,
  type PagedCheckpoint,
  readCheckpointFile,
  readExperts,
  readHosts,
  readPagedCheckpoint,
  readProgress,
  writeCheckpointFile,
} from './checkpoint-file.ts'
import { innerDirectoryHint } from './inner-directory.ts'
import { runStorageError } from './run-directory.ts'

export interface WriteCheckpointInit {
  /** The number of checkpoints that remain, this one included. Must be >= 1. */
  keep: number
  /**
   * Whether to also remove checkpoints of later steps, which a restart would prefer although the peer has gone back.
   * @default false
   */
  replacesNewer?: boolean
}

export interface WrittenCheckpoint {
  path: string
  bytes: number
  /** Problems that leave the checkpoint intact: old files that could not be removed. */
  problems: readonly MurmurError[]
}

export interface FoundCheckpoint<State = CheckpointState> {
  path: string
  state: State
  /** One error for each newer checkpoint that is damaged. */
  problems: readonly MurmurError[]
}

/** Whether a checkpoint is a best model that is the one which its run began with. */
export const isStartingModel = ({ state }: FoundCheckpoint): boolean => state.progress?.scored?.isStart === true

/** Returns the name of the candidate for the best model that a checkpoint holds some shards of, if it does. */
export const candidateOf = ({ state }: FoundCheckpoint): string | undefined => state.progress?.scored?.candidate

/**
 * Writes a checkpoint into a folder, which is made if need be, so that a crash at any instant leaves either all of it
 * or nothing: into another file first, synced, then renamed. Older ones are removed only after that; newer ones, which a
 * peer that resumed from an older one may find, are left alone. One writer a folder at a time.
 * @throws MurmurError `STORAGE_FAILED`; what was there before is untouched then
 */
export async function writeCheckpoint(
  directory: string,
  state: PagedCheckpoint,
  init: WriteCheckpointInit,
): Promise<WrittenCheckpoint> {
  const path = join(directory, checkpointName(state.step))
  const temporary = `${path}${TEMPORARY}`
  try {
    await makeDirectory(directory)
    await refuseNewerCheckpoints(directory)
    await removeLeftovers(directory)
    const written = await writeTemporary(temporary, state)
    await renameFile(temporary, path)
    await syncDirectory(directory)
    return { path, ...written, problems: await prune(directory, state.step, init) }
  } catch (error) {
    // Half a file is useless, and a full disk needs the room. If this fails too, the next write removes it.
    await rm(temporary, { force: true }).catch(() => {})
    throw storageError('write the checkpoint', path, error)
  }
}

/**
 * Reads a checkpoint file, or the newest good one of a folder.
 * @throws MurmurError `CHECKPOINT_INVALID`, `RUN_MISMATCH`, `STORAGE_FAILED`
 */
export async function readCheckpoint(path: string, expected: ExpectedCheckpoint = {}): Promise<FoundCheckpoint> {
  if (!(await isDirectory(path))) return { path, state: await readCheckpointFile(path, expected), problems: [] }
  const found = await latestCheckpoint(path, expected)
  if (found) return found
  const inner = innerDirectoryHint(path)
  throw invalidCheckpoint(path, `the folder contains no file checkpoint-<step>.safetensors${inner ? `; ${inner}` : ''}`)
}

/**
 * Reads the newest good checkpoint of a folder, with a problem for each newer one that is damaged. Undefined when there
 * has never been one.
 * @throws MurmurError `CHECKPOINT_INVALID` when there are checkpoints and all are damaged, so that no run starts over
 * unnoticed; `RUN_MISMATCH`, `STORAGE_FAILED`
 */
export async function latestCheckpoint(
  directory: string,
  expected: ExpectedCheckpoint = {},
): Promise<FoundCheckpoint | undefined> {
  return await newestGood(directory, path => readCheckpointFile(path, expected))
}

/** Like `latestCheckpoint`, but leaves the parameters in the file: see `readPagedCheckpoint`. */
export function latestPaged(
  directory: string,
  expected: ExpectedCheckpoint,
): Promise<FoundCheckpoint<PagedCheckpoint> | undefined> {
  return newestGood(directory, path => readPagedCheckpoint(path, expected))
}

async function newestGood<State>(
  directory: string,
  read: (path: string) => Promise<State>,
): Promise<FoundCheckpoint<State> | undefined> {
  const problems: MurmurError[] = []
  for (const { name } of await listCheckpoints(directory)) {
    const path = join(directory, name)
    try {
      return { path, state: await read(path), problems }
    } catch (error) {
      if (!(error instanceof MurmurError) || error.code !== 'CHECKPOINT_INVALID') throw error
      problems.push(error)
    }
  }
  const [newest] = problems
  if (!newest) return undefined
  const others = problems.length > 1 ? `; nor can the ${problems.length - 1} before it` : ''
  throw new MurmurError({
    code: 'CHECKPOINT_INVALID',
    message: `${newest.message}${others}; to start over, move ${directory} away`,
    details: { directory, problems: problems.map(problem => problem.message) },
  })
}

/**
 * Returns the names of the experts that the peer of a folder's newest checkpoint hosted; undefined if there are none.
 */
export async function lastHosted(directory: string): Promise<readonly string[] | undefined> {
  const [newest] = await listCheckpoints(directory)
  const experts = newest ? await readExperts(join(directory, newest.name)).catch(() => []) : [] // `resume` reports damage
  return experts.length > 0 ? experts : undefined
}

/** Returns the index of the stage or slice that the peer of a folder's newest checkpoint hosted, if any. */
export async function lastShardIndex(directory: string): Promise<number | undefined> {
  const [newest] = await listCheckpoints(directory)
  const [first] = newest ? await readHosts(join(directory, newest.name)).catch(() => []) : [] // `resume` reports damage
  return first === undefined ? undefined : splitIndexOf(first)
}

/**
 * Estimates the model version (whose steps a model holds) for a user's loop that brings its own weights of `step`, as
 * far as the newest checkpoint tells.
 */
export async function versionNear(directory: string, run: string, step: number): Promise<ModelVersion | undefined> {
  const [newest] = await listCheckpoints(directory)
  // An unreadable checkpoint tells no version, like a missing one.
  const found = newest && (await readProgress(join(directory, newest.name)).catch(() => undefined))
  const version = found?.runId === run ? found.progress?.modelVersion : undefined
  if (!version) return undefined
  const later = step - found!.step
  const sites = Object.entries(version.sites).map(([peer, { steps, gap }]) => {
    const wasOut = gap !== undefined && gap.to >= version.position
    return [peer, { steps: Math.max(0, wasOut ? Math.min(steps, step) : steps + later), gap }]
  })
  return { ...version, done: undefined, sites: Object.fromEntries(sites) }
}

const TEMPORARY = '.tmp'

export function checkpointName(step: number): string {
  return `checkpoint-${String(step).padStart(10, '0')}.safetensors`
}

/** Returns the folder beside a checkpoint that holds a site's pinned expert, local tensors and declared state. */
export const stateFolderOf = (checkpoint: string): string => `${checkpoint.replace(/\.safetensors$/, '')}.local`

/** Lists a folder's checkpoints, newest first. A folder that is not there has none. */
export async function listCheckpoints(directory: string): Promise<{ name: string; step: number }[]> {
  const names = await readdir(directory).catch((error: unknown) => {
    if (isErrno(error, 'ENOENT')) return []
    throw storageError('read the folder', directory, error)
  })
  return names
    .map(name => ({ name, step: Number(/^checkpoint-(\d{10,16})\.safetensors$/.exec(name)?.[1]) }))
    .filter(({ step }) => Number.isSafeInteger(step))
    .toSorted((a, b) => b.step - a.step)
}

/** Refuses to write beside the checkpoints of a newer murmur, which would be replaced or pruned. */
async function refuseNewerCheckpoints(directory: string): Promise<void> {
  const [newest] = await listCheckpoints(directory)
  if (!newest) return
  await readHosts(join(directory, newest.name)).catch((error: unknown) => {
    if (isErrorCode(error, 'FORMAT_TOO_NEW')) throw error
  })
}

async function writeTemporary(path: string, state: PagedCheckpoint): ReturnType<typeof writeCheckpointFile> {
  await using file = await open(path, 'w')
  const written = await writeCheckpointFile(file, state)
  await file.sync()
  return written
}

/** Removes what crashes have left half written: on a full disk, nothing else could be written. */
async function removeLeftovers(directory: string): Promise<void> {
  const names = await readdir(directory)
  const leftovers = names.filter(name => name.startsWith('checkpoint-') && name.endsWith(TEMPORARY))
  for (const name of leftovers) await rm(join(directory, name), { force: true })
}

/** Removes older checkpoints, so that `keep` remain up to `step`. Returns the errors of those that stayed. */
async function prune(
  directory: string,
  step: number,
  { keep, replacesNewer }: WriteCheckpointInit,
): Promise<MurmurError[]> {
  const problems: MurmurError[] = []
  const all = await listCheckpoints(directory)
  const older = all.filter(checkpoint => checkpoint.step < step)
  const newer = all.filter(checkpoint => replacesNewer && checkpoint.step > step)
  for (const { name } of [...newer, ...older.slice(keep - 1)]) {
    const path = join(directory, name)
    const state = rm(stateFolderOf(path), { force: true, recursive: true, maxRetries: 3 })
    await Promise.all([state, rm(path, { force: true })]).catch((error: unknown) => {
      const problem = storageError('remove the old checkpoint', path, error)
      if (!(problem instanceof MurmurError)) throw problem
      problems.push(problem)
    })
  }
  return problems
}

async function isDirectory(path: string): Promise<boolean> {
  try {
    return (await stat(path)).isDirectory()
  } catch (error) {
    throw await runStorageError('read the checkpoint', path, error)
  }
}
