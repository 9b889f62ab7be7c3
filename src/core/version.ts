import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

/** Returns the version of this program. */
export function version(): string {
  const manifest = readFileSync(new URL('../../package.json', import.meta.url), 'utf8')
  return (JSON.parse(manifest) as { version: string }).version
}

const ROOT = fileURLToPath(new URL('../../', import.meta.url))

/** Returns the commit of this program's source, with `+` if files have changed since, or undefined outside a clone. */
export async function sourceCommit(): Promise<string | undefined> {
  const git = async (...args: string[]) => (await promisify(execFile)('git', ['-C', ROOT, ...args])).stdout.trim()
  try {
    const top = await git('rev-parse', '--show-toplevel')
    if (`${top}/` !== ROOT) return undefined // installed inside another repository
    const commit = await git('rev-parse', '--short=12', 'HEAD')
    return (await git('status', '--porcelain', '--untracked-files=no', '--', 'src')) === '' ? commit : `${commit}+`
  } catch {
    // Git is not installed, or this is no repository.
    return undefined
  }
}
