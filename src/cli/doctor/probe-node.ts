import { realpathSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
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
