import { existsSync, globSync } from 'node:fs'
import { readdir, readFile, writeFile } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { readEditedFile } from '../../compute/data/files/read-edited-file.ts'
import { MurmurError } from '../../core/errors.ts'
import { describeHolder, type FileLock, isLocked, lockHolder, tryLock } from '../../core/files/file-lock.ts'
import { refuseNewer } from '../../core/files/refuse-newer.ts'
import { renameFile, replaceFile } from '../../core/files/replace-file.ts'
import { makeRunFolder } from '../../core/files/run-folder.ts'
import { failedTo, ignoreErrno, isErrno, makeDirectory, storageError, syncDirectory } from '../../core/files/storage.ts'
import { checkTag } from '../../core/stored-formats.ts'
import { runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'

/** The run directory's folder of earlier rounds. Each round in it is a run directory without keys. */
export const ROUNDS = 'rounds'

/** The start of the name of the file that `murmur leave` writes into a run directory. */
export const LEFT_PREFIX = 'left-'

/** The paths in a run directory, which holds one peer's files of one run. */
export interface RunPaths {
  /** The run directory itself, absolute. */
  readonly root: string
  /** The run's specification with all defaults. */
  readonly specification: string
  /** The settings that this site's user wrote when starting the run, without defaults. */
  readonly request: string
  /** A copy of the run's tokenizer.json, where it has one. */
  readonly tokenizer: string
  /** The router of the run's experts, where its model has some. */
  readonly router: string
  /** Hashes of the model files that the peers of the run may get from this one. */
  readonly models: string
  /** The peer's private key. */
  readonly identity: string
  /** The private key of the run, at the peer that started it: it signs invitations. */
  readonly runKey: string
  /** Who is no longer admitted to the run. */
  readonly revocations: string
  /** The peer's events, one JSON object a line. */
  readonly events: string
  /** What the peer has spent of its privacy budget, where it protects its data. */
  readonly privacy: string
  /** Who took part, and what became of the parameters: signed records in a chain. */
  readonly audit: string
  /** The folder of checkpoints. */
  readonly checkpoints: string
  /** How others can reach the peer while it runs, one invitation a line, most useful first. */
  readonly invitations: string
  /** Names the process that trains here. */
  readonly lock: string
}

export function runPaths(path: string): RunPaths {
  const root = resolve(path)
  return {
    root,
    specification: join(root, 'run.yaml'),
    request: join(root, 'request.json'),
    tokenizer: join(root, 'tokenizer.json'),
    router: join(root, 'router.bin'),
    models: join(root, 'models.txt'),
    identity: join(root, 'identity.key'),
    runKey: join(root, 'run.key'),
    revocations: join(root, 'revoked.json'),
    events: join(root, 'events.jsonl'),
    audit: join(root, 'audit.jsonl'),
    privacy: join(root, 'privacy.json'),
    checkpoints: join(root, 'checkpoints'),
    invitations: join(root, 'invitations.txt'),
    lock: join(root, 'lock'),
  }
}

/**
 * Makes the directory if need be, private to this account, and locks it against other processes.
 * @throws MurmurError `STORAGE_FAILED` when it cannot be written or another process is at work in it; `FORMAT_TOO_NEW`
 */
export async function openRunDirectory(path: string): Promise<RunDirectory> {
  const paths = runPaths(path)
  await refuseNewerFiles(paths)
  try {
    await makeRunFolder(paths.root)
    await makeDirectory(paths.checkpoints)
  } catch (error) {
    throw storageError('create the run directory', paths.root, error)
  }
  return new RunDirectory(paths, await lockDirectory(paths.lock))
}

/**
 * Refuses a directory with files of a newer murmur, before anything is written. The specification and checkpoints are
 * always read first, and their readers check them.
 */
async function refuseNewerFiles(paths: RunPaths): Promise<void> {
  for (const format of ['events', 'audit', 'privacy', 'revocations', 'router', 'models', 'invitations'] as const) {
    await refuseNewer(format, paths[format])
  }
  for (const path of [paths.identity, paths.runKey]) await refuseNewer('key', path)
}

async function lockDirectory(path: string): Promise<FileLock> {
  const lock = await tryLock(path)
  if (lock) return lock
  const pid = await lockHolder(path)
  throw new MurmurError({
    code: 'STORAGE_FAILED',
    message: `The run directory is in use by ${await describeHolder(path)} (${path}): stop that process, or choose another directory`,
    details: { path, pid },
  })
}

/**
 * Reads the specification of the run in a directory, or undefined when it holds none. Needs no lock.
 * @throws MurmurError `SPECIFICATION_INVALID`, `STORAGE_FAILED`
 */
export async function readRunSpecification(paths: RunPaths): Promise<RunSpecification | undefined> {
  try {
    const text = await readEditedFile(paths.specification)
    // The schema loads every algorithm and model, which those who only need the paths do not.
    const { parseSpecification } = await import('../specification/parse.ts')
    return parseSpecification(text, { path: paths.specification })
  } catch (error) {
    if (isErrno(error, 'ENOENT')) return undefined
    throw storageError('read the specification', paths.specification, error)
  }
}

/**
 * Returns an invitation to the peer that runs in a directory, for other programs on its machine; undefined if none
 * does.
 */
export async function runningPeer({ invitations, lock }: RunPaths): Promise<string | undefined> {
  if (!(await isLocked(lock))) return undefined
  // A peer that has only just started has not written the file yet.
  const text = checkTag('invitations', invitations, await readFile(invitations, 'utf8').catch(() => ''))
  return text.split('\n').findLast(line => line !== '' && !line.includes('/p2p-circuit/')) // the nearest one
}

/** The most runs that an error names. */
const MOST_NAMED = 5

/** Like `storageError`, for the path of a run: if nothing is there, the error names the runs beside it. */
export async function runStorageError(what: string, path: string, cause: unknown): Promise<unknown> {
  const error = storageError(what, path, cause)
  if (!(error instanceof MurmurError) || error.details?.cause !== 'ENOENT') return error
  const runs = await runsIn(dirname(resolve(path)))
  if (runs.length === 0) return error
  const more = runs.length > MOST_NAMED ? ` and ${runs.length - MOST_NAMED} more` : ''
  const message = `${error.message}; the runs beside it are ${runs.slice(0, MOST_NAMED).join(', ')}${more}`
  return new MurmurError({ code: error.code, message, details: error.details, cause })
}

async function runsIn(folder: string): Promise<string[]> {
  const names = await readdir(folder).catch(() => []) // the names only add a hint to another error
  return names.filter(name => existsSync(runPaths(join(folder, name)).specification)).sort()
}

/** A run directory that this process alone may write to, until it is closed. */
export class RunDirectory {
  readonly paths: RunPaths
  readonly #held: FileLock

  constructor(paths: RunPaths, held: FileLock) {
    this.paths = paths
    this.#held = held
  }

  /**
   * Makes this the directory of a run: writes its specification, or checks that it is the one here. A run that left no
   * checkpoint makes room.
   * @throws MurmurError `RUN_MISMATCH` when the directory holds another run with checkpoints
   */
  async claim(specification: RunSpecification): Promise<void> {
    const asked = runId(specification)
    const present = await readRunSpecification(this.paths)
    if (!present) return await this.#write(specification)
    const found = runId(present)
    if (found === asked) return
    if (await this.#isUntrained()) {
      // The run came to nothing, often by a mistake that was fixed since: its records stay, under its name.
      await this.#setAside(this.paths.events, join(this.paths.root, `events-${found}.jsonl`))
      await this.#setAside(this.paths.tokenizer, join(this.paths.root, `tokenizer-${found}.json`))
      await this.#setAside(this.paths.router, join(this.paths.root, `router-${found}.bin`))
      return await this.#write(specification)
    }
    throw new MurmurError({
      code: 'RUN_MISMATCH',
      message: `The run directory ${this.paths.root} holds run ${found} ("${present.name}"): expected ${asked} ("${specification.name}"), or another --directory`,
      details: { path: this.paths.root, found, expected: asked },
    })
  }

  /** Lets other programs on this machine find the running peer. */
  async announce(invitations: readonly string[]): Promise<void> {
    const { invitations: path } = this.paths
    const text = invitations.map(line => `${line}\n`).join('')
    // Whoever reads them can join.
    await writeFile(path, text, { mode: 0o600 }).catch(failedTo('write the invitations', path))
  }

  /** Releases the lock. Idempotent. */
  async close(): Promise<void> {
    await this.#held.release()
  }

  async #isUntrained(): Promise<boolean> {
    try {
      const names = await readdir(this.paths.checkpoints)
      // A process that was killed may have left half a checkpoint, or only the state of its user's training loop.
      return names.every(name => name.endsWith('.tmp') || name.endsWith('.local'))
    } catch (error) {
      throw storageError('read', this.paths.checkpoints, error)
    }
  }

  async #setAside(path: string, aside: string): Promise<void> {
    await renameFile(path, aside).catch(ignoreErrno('ENOENT')).catch(failedTo('rename', path))
  }

  async #write(specification: RunSpecification): Promise<void> {
    // Commands that only use a model need this file too, and would load the 72 modules of `yaml` for nothing.
    const { storedYaml } = await import('../specification/stored-yaml.ts')
    try {
      const text = storedYaml(specification)
      await replaceFile(this.paths.specification, temporary => writeFile(temporary, text, { flush: true }))
      await syncDirectory(this.paths.root)
    } catch (error) {
      throw storageError('write the specification', this.paths.specification, error)
    }
  }
}

/** Whether a run.yaml was stored by murmur, that is, whether it lies beside a peer's identity or checkpoints. */
export function isInRunDirectory(path: string): boolean {
  const { identity, checkpoints } = runPaths(dirname(path))
  return existsSync(identity) || globSync('checkpoint-*.safetensors', { cwd: checkpoints }).length > 0
}

/**
 * Whether a run.yaml may come from another peer, as a peer's and a snapshot's do. `murmur train` leaves events but no
 * identity, and its settings are the user's own.
 */
export function mayBeReceived(path: string): boolean {
  const { identity, events } = runPaths(dirname(path))
  const above = dirname(dirname(resolve(path)))
  const isPeersRound = basename(above) === ROUNDS && existsSync(runPaths(dirname(above)).identity)
  return isInRunDirectory(path) && (isPeersRound || existsSync(identity) || !existsSync(events))
}

/** Returns the run directory of a checkpoint, also if the checkpoint belongs to one of its earlier rounds. */
export function siteDirectoryOf(checkpoint: string): string {
  const directory = resolve(checkpoint, '../..')
  return basename(dirname(directory)) === ROUNDS ? resolve(directory, '../..') : directory
}

/** Opens a run directory until `resources` are disposed. */
export async function openDirectory(path: string, resources: AsyncDisposableStack): Promise<RunDirectory> {
  const directory = await openRunDirectory(path)
  resources.defer(() => directory.close())
  return directory
}
