import { createReadStream } from 'node:fs'
import { readFile, stat } from 'node:fs/promises'
import { resolve } from 'node:path'
import { findDocuments } from '../compute/data/paths/find-documents.ts'
import { startSha256 } from '../core/bytes/sha256.ts'
import { dataFiles } from '../run/specification/data-files.ts'
import type { Program, Settings } from './specification/experiment.ts'

/**
 * Hashes the files that cells train on, so that a cell is computed again after their text has changed. Each is read once: an
 * experiment's cells share them.
 */
export class FileContents {
  readonly #digests = new Map<string, Promise<string>>()

  /** Returns one hash of a cell's files, or undefined if it uses only text that comes with murmur. */
  async digest({ run, program, test = [] }: Pick<Settings, 'run' | 'program' | 'test'>): Promise<string | undefined> {
    if (program) return await digestOfProgram(program)
    const files = [...dataFiles(run), ...(run.model.kind === 'module' ? [run.model.module] : [])]
    if (test.length > 0) return `${await this.#digestOf(files)} ${await this.#digestOf(test)}`
    return await this.#digestOf(files)
  }

  async #digestOf(files: readonly string[]): Promise<string | undefined> {
    if (files.length === 0) return undefined
    const key = JSON.stringify(files)
    const digest = this.#digests.get(key) ?? digestOfFiles(files)
    this.#digests.set(key, digest)
    return await digest
  }
}

/** The largest file that is hashed, in bytes. A larger one, such as a data set, is known by its size and date. */
const LARGEST_SCRIPT = 2 ** 20

/** Hashes the files that the words of a command name. */
async function digestOfProgram({ command, folder }: Program): Promise<string> {
  const hash = startSha256()
  for (const [word, , quoted] of command.matchAll(/(["'])(.*?)\1|[^\s"'=]+/g)) {
    const path = resolve(folder, quoted ?? word)
    // Most words of a command name no file.
    const file = await stat(path).catch(() => undefined)
    if (!file?.isFile()) continue
    hash.update(
      file.size > LARGEST_SCRIPT ? `${file.size} ${file.mtimeMs}` : await readFile(path).catch(() => 'unreadable'),
    )
  }
  return hash.hex()
}

async function digestOfFiles(paths: readonly string[]): Promise<string> {
  const hash = startSha256()
  try {
    for (const { path, name, bytes } of findDocuments(paths, process.cwd())) {
      hash.update(JSON.stringify([name, bytes]))
      for await (const part of createReadStream(path)) hash.update(part)
    }
  } catch {
    return 'unreadable' // the cell fails and says why
  }
  return hash.hex()
}
