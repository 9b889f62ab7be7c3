import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, readdir, rename, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { BuildOptions } from 'esbuild'

const root = join(import.meta.dirname, '../..')
const CACHE = join(root, 'node_modules/.cache/bundles')
const DAY_MS = 86_400_000

interface BundleInit {
  name: string
  /** The bundle is rebuilt when one of these files, or an installed package, changes. */
  inputs: readonly string[]
  /** For each import specifier that the bundle answers, its entry point. */
  entries: ReadonlyMap<string, string>
  options?: BuildOptions
}

/** Bundles modules for Node, and returns the Node option with which a process and its threads load the bundle in their place. */
export async function cachedBundle(init: BundleInit): Promise<string> {
  const inputs = [...init.inputs, import.meta.filename, join(root, 'node_modules/.package-lock.json')]
  const changes = await Promise.all(inputs.map(async path => (await stat(path)).mtimeMs))
  const folder = join(CACHE, `${init.name}-${Math.max(...changes)}`)
  if (!existsSync(folder)) await makeBundle(folder, init)
  return `--import=${pathToFileURL(join(folder, 'redirect.js'))}`
}

/** Several processes may do it at once: the first to end wins. */
async function makeBundle(folder: string, { name, entries, options }: BundleInit): Promise<void> {
  const { build } = await import('esbuild')
  await mkdir(CACHE, { recursive: true })
  const own = await mkdtemp(join(CACHE, `${name}-new-`))
  await build({
    absWorkingDir: root,
    entryPoints: Array.from(entries.values(), (path, i) => ({ in: path, out: `entry-${i}` })),
    outdir: own,
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    target: 'node24',
    banner: { js: `const require = process.getBuiltinModule('module').createRequire(import.meta.url)` },
    ...options,
  })
  await writeFile(join(own, 'package.json'), '{"type": "module"}')
  await writeFile(join(own, 'redirect.js'), redirect([...entries.keys()]))
  await removeOutdated(name)
  await rename(own, folder).catch(() => rm(own, { recursive: true }))
}

const redirect = (specifiers: readonly string[]): string => `import { registerHooks } from 'node:module'
const specifiers = ${JSON.stringify(specifiers)}
const folder = new URL('.', import.meta.url).href
const found = name => ({ url: folder + name, format: 'module', shortCircuit: true })
registerHooks({
  resolve(specifier, context, next) {
    // Chunks import each other thousands of times, and Node would look at the disk for each.
    if (specifier.startsWith('./') && context.parentURL?.startsWith(folder)) return found(specifier.slice(2))
    const i = specifiers.indexOf(specifier)
    return i < 0 ? next(specifier, context) : found('entry-' + i + '.js')
  },
})`

/** Not at once: tests that are still running may use an older bundle. */
async function removeOutdated(name: string): Promise<void> {
  for (const folder of (await readdir(CACHE)).filter(folder => folder.startsWith(name))) {
    const path = join(CACHE, folder)
    const { mtimeMs } = await stat(path).catch(() => ({ mtimeMs: Date.now() }))
    if (Date.now() - mtimeMs > DAY_MS) await rm(path, { recursive: true, force: true })
  }
}
