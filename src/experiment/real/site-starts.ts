import { rename } from 'node:fs/promises'
import { join } from 'node:path'
import * as z from 'zod'
import { MurmurError } from '../../core/errors.ts'
import { makeRunFolder } from '../../core/files/run-folder.ts'
import { failedTo, readIfPresent } from '../../core/files/storage.ts'
import { loadIdentity, peerIdOf } from '../../network/libp2p/identity.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import type { CellOutcome } from '../cells/outcome.ts'

/**
 * Gives the sites ascending peer ids. Topologies place peers by the order of their ids, so site n is then node n of the
 * graph in every arm.
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function orderIdentities(directories: readonly string[]): Promise<void> {
  const paths = directories.map(directory => `${directory}.key`)
  const keys = await Promise.all(paths.map(async path => ({ path, id: peerIdOf(await loadIdentity(path)) })))
  for (const [site, { path }] of keys.sort((a, b) => (a.id < b.id ? -1 : 1)).entries()) {
    const directory = directories[site]!
    await makeRunFolder(directory)
      .then(() => rename(path, runPaths(directory).identity))
      .catch(failedTo('prepare the run in', directory))
  }
}

const startSchema = z.object({
  parameters: z.int().min(0),
  checksum: z.string().min(1),
  examples: z.number().min(0).nullable(),
})

/** Reads what the Python client has noted about a site's start. Other clients note nothing. */
async function readStart(directory: string): Promise<z.output<typeof startSchema> | undefined> {
  const path = join(directory, 'start.json')
  const text = await readIfPresent(path)
  try {
    return text === undefined ? undefined : startSchema.parse(JSON.parse(text))
  } catch (cause) {
    const message = `${path} is damaged, so the arms' initial weights cannot be compared: run the experiment again`
    throw new MurmurError({ code: 'RECORD_INVALID', message, details: { path }, cause })
  }
}

/**
 * Returns the model with which a cell's first site began, and each site's number of examples.
 * @throws MurmurError `RECORD_INVALID`, `STORAGE_FAILED`
 */
export async function readStarts(directories: readonly string[]): Promise<Pick<CellOutcome, 'start' | 'data'>> {
  const starts = await Promise.all(directories.map(readStart))
  const [first] = starts
  return {
    ...(first && { start: { parameters: first.parameters, checksum: first.checksum } }),
    data: { sites: starts.map((start, site) => ({ site, examples: start?.examples ?? undefined })) },
  }
}
