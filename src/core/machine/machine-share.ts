import { randomUUID } from 'node:crypto'
import { readdir, readFile, rm, stat } from 'node:fs/promises'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { cacheDirectory } from '../files/cache-directory.ts'
import { type FileLock, tryLock } from '../files/file-lock.ts'
import { ownerState } from '../files/lock-owner.ts'
import { makeDirectory } from '../files/storage.ts'

/** Peers of one user share the cores of a machine evenly. Each holds a lock file in this folder while it runs. */
const peersDirectory = () => join(cacheDirectory(process.env), 'peers')

const SUFFIX = '.lock'

/** Milliseconds without a renewal after which a peer counts as ended, where the system cannot tell. */
const FORGOTTEN_MS = 3_600_000

/**
 * Counts a peer of this process until the lock is released or the process ends. Undefined without a writable folder, as in some
 * containers: then the peers of a machine do not know of each other.
 */
export async function registerPeer(directory = peersDirectory()): Promise<FileLock | undefined> {
  try {
    await makeDirectory(directory)
    const { ended } = await registeredPeers(directory)
    await Promise.all(ended.map(path => rm(path, { force: true })))
    return await tryLock(join(directory, `${process.pid}-${randomUUID()}${SUFFIX}`), { mayBeLost: true })
  } catch {
    return undefined
  }
}

/** The number of threads for one peer: an even share of the cores among the registered peers, and at least one. */
export async function threadShare(directory = peersDirectory(), cores = availableParallelism()): Promise<number> {
  const { live } = await registeredPeers(directory)
  return Math.max(1, Math.floor(cores / Math.max(1, live.length)))
}

async function registeredPeers(directory: string): Promise<{ live: string[]; ended: string[] }> {
  // The folder is missing until a peer registers, and one that cannot be read counts as empty too.
  const names = await readdir(directory).catch((): string[] => [])
  const paths = names.filter(name => name.endsWith(SUFFIX)).map(name => join(directory, name))
  const states = await Promise.all(paths.map(path => stateOf(path).catch(() => undefined))) // released meanwhile
  return { live: paths.filter((_, i) => states[i] === 'live'), ended: paths.filter((_, i) => states[i] === 'ended') }
}

/** Classifies the peer behind a lock file. Hosts that share a home share this folder, but not their cores. */
async function stateOf(path: string): Promise<'live' | 'ended' | 'elsewhere'> {
  const state = await ownerState(await readFile(path, 'utf8'))
  if (state === 'running') return 'live'
  if (Date.now() - (await stat(path)).mtimeMs > FORGOTTEN_MS) return 'ended'
  return state === 'unsure' ? 'live' : state
}
