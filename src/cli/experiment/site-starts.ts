import { readFile, rename } from 'node:fs/promises'
import { join } from 'node:path'
import * as z from 'zod'
import { makeDirectory, storageError } from '../../core/storage.ts'
import type { CellOutcome } from '../../experiment/cells/outcome.ts'
import { loadIdentity, peerIdOf } from '../../network/libp2p/identity.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'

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
    await makeDirectory(directory)
      .then(() => rename(path, runPaths(directory).identity))
      .catch((error: unknown) => {
        throw storageError('prepare the run in', directory, error)
      })
  }
}

const startSchema = z.object({
  parameters: z.int().min(0),
  checksum: z.string().min(1),
  examples: z.number().min(0).nullable(),
})

/** What the Python client has noted about each site's start. Other clients note nothing. */
export async function readStarts(directories: readonly string[]): Promise<Pick<CellOutcome, 'start' | 'data'>> {
  const read = async (directory: string) =>
    startSchema.parse(JSON.parse(await readFile(join(directory, 'start.json'), 'utf8')))
  // Only the Python client writes this file, so it may be missing.
  const starts = await Promise.all(directories.map(directory => read(directory).catch(() => undefined)))
  const [first] = starts
  return {
    ...(first && { start: { parameters: first.parameters, checksum: first.checksum } }),
    data: { sites: starts.map((start, site) => ({ site, examples: start?.examples ?? undefined })) },
  }
}
