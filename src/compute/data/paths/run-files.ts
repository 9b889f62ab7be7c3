import { realpathSync } from 'node:fs'
import { basename, dirname, sep } from 'node:path'
import { MurmurError } from '../../../core/errors.ts'
import { isRunEntry, isRunFolder } from '../../../core/files/run-folder.ts'

/** The names of keys, which are no data wherever they lie: a cluster's is made in its user's working folder. */
const KEY = /^(run|identity|bootstrap)\.key$/

/**
 * Tells the files of runs from data, for one search. Nothing in a run directory is found from outside it. A user who
 * keeps files of their own in one, as with `--directory .`, can still name those.
 */
export class RunFiles {
  readonly #start: string
  readonly #known = new Map<string, boolean>()

  /** @param start the file or folder that the user named, or the fixed folders of a glob */
  constructor(start: string) {
    this.#start = realPath(start)
  }

  /** Whether a file or folder belongs to a run. Links are followed. */
  has(path: string): boolean {
    const real = realPath(path)
    if (KEY.test(basename(real))) return true
    for (let entry = real; entry !== dirname(entry); entry = dirname(entry)) {
      if (!this.#isRun(dirname(entry))) continue
      const isNamed = (this.#start + sep).startsWith(entry + sep)
      if (!isNamed || isRunEntry(basename(entry))) return true
    }
    return this.#isRun(real)
  }

  #isRun(folder: string): boolean {
    if (!this.#known.has(folder)) this.#known.set(folder, isRunFolder(folder))
    return this.#known.get(folder)!
  }
}

export function notData(path: string): MurmurError {
  const message = `Data path ${JSON.stringify(path)} leads to a run directory or its files, which hold keys and are never data: name your own files, and give the run a --directory apart from them`
  return new MurmurError({ code: 'USAGE', message, details: { path } })
}

function realPath(path: string): string {
  try {
    return realpathSync.native(path)
  } catch {
    return path // the search reports what is missing or unreadable
  }
}
