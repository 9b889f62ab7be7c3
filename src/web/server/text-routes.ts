import { createReadStream } from 'node:fs'
import { Readable } from 'node:stream'
import type { Context } from 'hono'
import { startSha256 } from '../../core/bytes/sha256.ts'
import { errorBody, type Routes } from '../../http/http-server.ts'
import type { SharedText } from '../api/shared-text.ts'

/** A file of the run's text. */
export interface TextFile {
  path: string
  /** The file's name, which is the same on every machine. */
  name: string
  bytes: number
}

/** The largest text that is shared, since a page holds all of it in memory. */
const MOST_BYTES = 256 << 20

const REASONS = {
  TEXT_NOT_SHARED: 'The text of this run is not shared: choose files of your own',
  TEXT_TOO_LARGE: `The text of this run is larger than the ${MOST_BYTES >> 20} MiB that a page may hold: choose files of your own`,
} as const

/**
 * Adds the routes from which pages load the run's text.
 * @param shared returns what pages may train on, or undefined if the text stays with the run's peers
 */
export function addTextRoutes(routes: Routes, shared: () => readonly TextFile[] | undefined): void {
  let described: Promise<SharedText> | undefined
  const refused = (c: Context): Response | undefined => {
    const code = reasonOf(shared())
    return code && c.json(errorBody(code, REASONS[code]), 404)
  }
  const description = () => {
    described ??= describe(shared()!).catch(error => {
      described = undefined // a file may be there again
      throw error
    })
    return described
  }
  routes.get('/text.json', async c => refused(c) ?? c.json(await description()))
  routes.get('/text', c => refused(c) ?? c.body(Readable.toWeb(Readable.from(bytesOf(shared()!))) as ReadableStream))
}

function reasonOf(files: readonly TextFile[] | undefined): keyof typeof REASONS | undefined {
  if (!files) return 'TEXT_NOT_SHARED'
  return files.reduce((sum, { bytes }) => sum + bytes, 0) > MOST_BYTES ? 'TEXT_TOO_LARGE' : undefined
}

async function describe(files: readonly TextFile[]): Promise<SharedText> {
  const hash = startSha256()
  for await (const chunk of bytesOf(files)) hash.update(chunk)
  return { documents: files.map(({ name, bytes }) => ({ name, bytes })), sha256: hash.hex() }
}

/** Yields as many bytes of each file as were counted, whatever was added since. */
async function* bytesOf(files: readonly TextFile[]): AsyncGenerator<Buffer> {
  for (const { path, bytes } of files) yield* createReadStream(path, { end: bytes - 1 })
}
