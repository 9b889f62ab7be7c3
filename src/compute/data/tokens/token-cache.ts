import { randomUUID } from 'node:crypto'
import { statSync } from 'node:fs'
import { type FileHandle, open, readdir, rm, stat, utimes } from 'node:fs/promises'
import { basename, join, resolve } from 'node:path'
import { startSha256 } from '../../../core/bytes/sha256.ts'
import { MurmurError } from '../../../core/errors.ts'
import { madeOnce } from '../../../core/files/made-once.ts'
import { renameFile } from '../../../core/files/replace-file.ts'
import { closeToOthers } from '../../../core/files/run-folder.ts'
import { storageError } from '../../../core/files/storage.ts'
import { type Clock, systemClock } from '../../../core/time/clock.ts'
import { openRedactor } from '../personal/open-redactor.ts'
import { openTokenFile, type TokenFile, TokenFileWriter } from './token-file.ts'
import type { TokenisedCorpus } from './token-sequence.ts'
import { type TokeniseInit, type TokenSource, tokenise } from './tokenise.ts'

export interface TokenCacheInit extends TokeniseInit {
  /** The folder of tokenised corpora; created if it does not exist. */
  directory: string
  clock?: Clock
}

/** Milliseconds after which an unfinished file is abandoned: every process appends to its own within seconds. */
const ABANDONED_MS = 600_000
/** Milliseconds after which tokens that no process opens are removed: text that gained a file, or that is gone, leaves them behind. */
const UNUSED_MS = 7 * 86_400_000
/** Version of the rules for reading, cutting and encoding text. Raise it when the same file would give other tokens. */
const VERSION = 'murmuration-tokens-2'
const SUFFIX = '.tokens'
const PARTIAL = '.partial'

/**
 * Opens the tokens of a corpus from a file in the cache, and creates the file if it does not exist. Its name is a hash
 * of the source's id and of the documents' paths, sizes and modification times. If several processes need the same file,
 * one creates it and the others wait. The file is renamed when it is complete; an incomplete or damaged one is created
 * again.
 * @throws MurmurError `CORPUS_MISSING`, `STORAGE_FAILED`, `TIMED_OUT` when the process that creates it is stuck; the
 *   signal's reason
 */
export async function tokenisedCorpus(source: TokenSource, init: TokenCacheInit): Promise<TokenisedCorpus> {
  const id = source.id + ((await openRedactor(source.redaction))?.id ?? '')
  return await new TokenCache({ ...source, id }, init).open()
}

class TokenCache {
  readonly #source: TokenSource
  readonly #init: TokenCacheInit
  readonly #clock: Clock
  readonly #identity: string
  /** Common prefix of the names of all files for these documents, whatever their content. */
  readonly #series: string
  readonly #path: string

  constructor(source: TokenSource, init: TokenCacheInit) {
    const paths = source.files.map(({ path, split = '', hiddenRows = '' }) => `${path}\0${split}${hiddenRows}`)
    const contents = source.files.map(
      ({ path, bytes }) => `${path}\0${bytes}\0${statSync(path, { throwIfNoEntry: false })?.mtimeMs}`,
    )
    this.#source = source
    this.#init = init
    this.#clock = init.clock ?? systemClock
    this.#series = hashOf([source.id, ...paths])
    this.#identity = hashOf([source.id, ...contents])
    this.#path = join(init.directory, `${this.#series}-${this.#identity}${SUFFIX}`)
  }

  async open(): Promise<TokenFile> {
    const { signal, onProgress } = this.#init
    const file = {
      path: this.#path,
      find: async () => this.#find(),
      make: () => this.#make(),
      onWaiting: (process?: number) =>
        onProgress?.({ done: 0, total: this.#source.files.reduce((sum, { bytes }) => sum + bytes, 0), process }),
    }
    const tokens = await madeOnce(this.#clock, file, signal)
    // The tokens can be read back as text, so the folder is its owner's alone.
    closeToOthers(this.#init.directory)
    const now = new Date(this.#clock.date())
    // If the time cannot be set, the file is only removed earlier, and made again.
    await utimes(this.#path, now, now).catch(() => {})
    return tokens
  }

  #find(): TokenFile | undefined {
    return openTokenFile(this.#path, this.#identity, this.#source.vocabulary)
  }

  async #make(): Promise<TokenFile> {
    await this.#removeAbandoned()
    const partial = `${this.#path}.${randomUUID()}${PARTIAL}`
    try {
      await this.#write(partial)
      await renameFile(partial, this.#path)
    } catch (error) {
      await rm(partial, { force: true }).catch(() => {}) // the first error is reported
      throw storageError('write the tokenised text', this.#path, error)
    }
    await this.#removeOlder()
    const made = this.#find()
    if (made) return made
    throw new MurmurError({
      code: 'STORAGE_FAILED',
      message: `The tokenised text ${this.#path} was not written correctly: check the disk`,
      details: { path: this.#path },
    })
  }

  async #write(path: string): Promise<void> {
    const file = await open(path, 'wx', 0o600)
    try {
      await this.#tokenise(file)
      await file.sync()
    } finally {
      await file.close()
    }
  }

  async #tokenise(file: FileHandle): Promise<void> {
    const writer = new TokenFileWriter(file, this.#identity, this.#source.vocabulary)
    const sources = this.#source.files.map(({ path }) => resolve(path))
    await writer.finish(await tokenise(this.#source, writer, this.#init), sources)
  }

  /** Removes the files of processes that were killed. */
  async #removeAbandoned(): Promise<void> {
    for (const { path, changed } of await this.#present(PARTIAL)) {
      if (this.#clock.date() - changed > ABANDONED_MS) await rm(path, { force: true })
    }
  }

  /** Removes what was made of the same documents before they changed, and what is unused. Open readers can continue, except on Windows. */
  async #removeOlder(): Promise<void> {
    for (const { path, changed } of await this.#present(SUFFIX)) {
      const isOlder = basename(path).startsWith(`${this.#series}-`) && path !== this.#path
      // A file that cannot be removed, as on Windows while it is open, only takes space until the next attempt.
      if (isOlder || this.#clock.date() - changed > UNUSED_MS) await rm(path, { force: true }).catch(() => {})
    }
  }

  async #present(suffix: string): Promise<{ path: string; changed: number }[]> {
    const { directory } = this.#init
    const names = (await readdir(directory)).filter(name => name.endsWith(suffix))
    const found = await Promise.all(
      names.map(async name => {
        const path = join(directory, name)
        const stats = await stat(path).catch(() => undefined) // removed meanwhile
        return stats && { path, changed: stats.mtimeMs }
      }),
    )
    return found.filter(file => file !== undefined)
  }
}

function hashOf(parts: readonly string[]): string {
  const hash = startSha256().update(VERSION)
  for (const part of parts) hash.update('\n').update(part)
  return hash.hex().slice(0, 32)
}
