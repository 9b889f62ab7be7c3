import { realpathSync } from 'node:fs'
import { access, constants, statfs } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { availableParallelism, cpus } from 'node:os'
import { dirname, join } from 'node:path'
import { errorToData } from '../../core/errors.ts'
import { freeMemory } from '../../core/machine/free-memory.ts'
import { formatBytes } from '../format.ts'
import type { Finding, Probe } from './finding.ts'

/** The running Node, and the one that npm installed with the repository. */
export const probeNode: Probe = async () => {
  const here: Finding = {
    name: 'node',
    status: 'ok',
    found: `${process.version} ${process.platform}/${process.arch}, ${process.execPath}`,
    essential: true,
  }
  const pinned = pinnedNode()
  if (!pinned) {
    return [here, { name: 'npm node', status: 'missing', found: 'only a clone of the repository has its own Node' }]
  }
  const same = realpathSync(process.execPath) === realpathSync(pinned.path)
  const found = `${pinned.version}${same ? ', in use' : ', not in use'}`
  const remedy = same ? undefined : 'to use it: npm run murmur -- <command>'
  return [here, { name: 'npm node', status: 'ok', found, remedy }]
}

/** The Node of the repository's `node` dependency. */
function pinnedNode(): { version: string; path: string } | undefined {
  try {
    const require = createRequire(import.meta.url)
    const manifest = require.resolve('node/package.json')
    const { version } = require(manifest) as { version: string }
    const path = join(dirname(manifest), 'bin', process.platform === 'win32' ? 'node.exe' : 'node')
    return { version: `v${version}`, path: realpathSync(path) }
  } catch {
    // The `node` package is not installed, or has no binary.
    return undefined
  }
}

const LITTLE_MEMORY = 1e9
const LITTLE_DISK = 1e9

/** Reports the cores, the memory and the disk of the current folder. */
export const probeMachine: Probe = async () => {
  const cores = availableParallelism()
  const model = cpus()[0]?.model.trim() ?? 'unknown processor'
  return [{ name: 'cores', status: 'ok', found: `${cores} (${model})` }, memory(), await disk(process.cwd())]
}

function memory(): Finding {
  const free = freeMemory()
  // A container's limit, not the machine's memory. Without one, 0 or astronomically large.
  const limit = process.constrainedMemory()
  const limited = limit > 0 && limit < 2 ** 50 ? `, limited to ${formatBytes(limit)}` : ''
  const found = `${formatBytes(free)} available${limited}`
  if (free >= LITTLE_MEMORY) return { name: 'memory', status: 'ok', found }
  return { name: 'memory', status: 'problem', found, remedy: 'use fewer peers or a smaller model' }
}

async function disk(folder: string): Promise<Finding> {
  try {
    const { bavail, bsize } = await statfs(folder)
    const free = bavail * bsize
    const found = `${formatBytes(free)} free in ${folder}`
    await access(folder, constants.W_OK)
    if (free >= LITTLE_DISK) return { name: 'disk', status: 'ok', found }
    return { name: 'disk', status: 'problem', found, remedy: 'free some space; runs write checkpoints here' }
  } catch (error) {
    const found = errorToData(error, 'STORAGE_FAILED').message
    return { name: 'disk', status: 'problem', found, remedy: 'change to a writable folder' }
  }
}
