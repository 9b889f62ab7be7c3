import { randomBytes } from 'node:crypto'
import { lstat, rm, rmdir } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { discard } from '../core/debug-log.ts'
import { renameFile, temporaryPath } from '../core/files/replace-file.ts'
import { failedTo, makeDirectory, storageError, syncDirectory } from '../core/files/storage.ts'

/**
 * Writes files that belong together, all or none. Each goes to a temporary file beside its place, and none replaces its
 * predecessor until all are complete.
 */
export class StagedFiles {
  /** The temporary file for each path; `null` where the path is to be removed. */
  readonly #files = new Map<string, string | null>()
  readonly #newFolders: string[] = []
  readonly #checks: (() => Promise<void>)[] = []

  /**
   * Runs a task that writes files, and puts them in place if it succeeds.
   * @param outer the files of a larger task, which then puts these in place with its own
   * @throws MurmurError `STORAGE_FAILED`; whatever the task throws
   */
  static async during<T>(task: (staged: StagedFiles) => Promise<T>, outer?: StagedFiles): Promise<T> {
    if (outer) return await task(outer)
    const staged = new StagedFiles()
    let result: T
    try {
      result = await task(staged)
      await staged.#commit()
    } catch (error) {
      await staged.#abandon()
      throw error
    }
    for (const check of staged.#checks) await check()
    return result
  }

  async makeFolder(path: string): Promise<void> {
    for (let folder = resolve(path); !(await exists(folder)) && folder !== dirname(folder); folder = dirname(folder))
      this.#newFolders.push(folder)
    await makeDirectory(path)
  }

  async write(path: string, write: (temporary: string) => Promise<void>): Promise<void> {
    const temporary = this.#files.get(resolve(path)) ?? (await temporaryPath(path))
    this.#files.set(resolve(path), temporary)
    await write(temporary)
  }

  remove(path: string): void {
    if (!this.#files.has(resolve(path))) this.#files.set(resolve(path), null)
  }

  /** Registers a check that runs once all files are in their places. */
  afterwards(check: () => Promise<void>): void {
    this.#checks.push(check)
  }

  /**
   * Puts the files in place. A rename can fail too, so former files are only set aside until the last has succeeded.
   */
  async #commit(): Promise<void> {
    const moves: [from: string, to: string][] = []
    const former: string[] = []
    const move = async (from: string, to: string): Promise<void> => {
      await renameFile(from, to)
      moves.push([from, to])
    }
    for (const [path, temporary] of this.#files) {
      try {
        const found = await lstat(path).catch(() => undefined) // a rename reports what else is wrong
        // A single file is replaced in one step, and a folder in a file's way is an error.
        if (found && (!temporary || (this.#files.size > 1 && !found.isDirectory()))) {
          former.push(`${path}.${randomBytes(6).toString('hex')}.old`)
          await move(path, former.at(-1)!)
        }
        if (temporary) await move(temporary, path)
      } catch (error) {
        // If undoing fails too, the first error is still the one to report.
        for (const [from, to] of moves.toReversed()) await renameFile(to, from).catch(discard('restoring a file'))
        throw storageError('write', path, error)
      }
    }
    this.#newFolders.length = 0
    // The new files are in place, so a leftover old one only takes space.
    for (const path of former) await rm(path, { recursive: true }).catch(discard('removing a replaced file'))
    for (const folder of new Set(Array.from(this.#files.keys(), path => dirname(path))))
      await syncDirectory(folder).catch(failedTo('write', folder))
  }

  /** Removes what a failed task has created, as far as possible. The task's own error is the one to report. */
  async #abandon(): Promise<void> {
    for (const temporary of this.#files.values())
      if (temporary) await rm(temporary, { force: true }).catch(discard('removing a temporary file'))
    for (const folder of this.#newFolders.toSorted((a, b) => b.length - a.length))
      await rmdir(folder).catch(discard('removing an empty folder'))
  }
}

/** Whether a path exists. One that cannot be examined counts as missing, and creating it reports why. */
const exists = (path: string): Promise<boolean> =>
  lstat(path).then(
    () => true,
    () => false,
  )
