import { existsSync } from 'node:fs'
import { glob, mkdir, mkdtemp, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build } from 'esbuild'

/**
 * End-to-end tests start hundreds of processes, and each would spend about a second of processor time on finding and linking 1,200
 * modules. Here they load few files instead, made from the same source. `cli.test.ts` and the commands of CI run the source itself.
 */

const root = join(import.meta.dirname, '../..')
const CACHE = join(root, 'node_modules/.cache/bundled-source')

const DAY_MS = 86_400_000

/** What `bin/murmur.js` and the threads of a peer load first. */
const ENTRIES = ['cli/main', 'compute/trainer/worker', 'compute/engine/halves/worker', 'compute/decoder/worker']

/** The environment in which Node processes, and those they start, load the bundle when asked for one of these files of the source. */
export async function bundledSource(): Promise<Record<string, string>> {
  const name = String(await newestChange())
  if (!existsSync(join(CACHE, name))) await makeBundle(name)
  const places = ENTRIES.map(entry => [sourceUrl(`${entry}.ts`), pathToFileURL(join(CACHE, name, `${entry}.js`)).href])
  const hook = `import { registerHooks } from 'node:module'
    const bundled = new Map(${JSON.stringify(places)})
    registerHooks({ resolve: (url, context, next) => next(bundled.get(url) ?? url, context) })`
  const options = `--import=data:text/javascript,${encodeURIComponent(hook)}`
  return { NODE_OPTIONS: [process.env.NODE_OPTIONS, options].filter(Boolean).join(' ') }
}

const sourceUrl = (path: string) => pathToFileURL(join(root, 'src', path)).href

/** Of the source, of installed packages and of this file. */
async function newestChange(): Promise<number> {
  const changed = async (path: string) => (await stat(path)).mtimeMs
  let newest = Math.max(
    await changed(import.meta.filename),
    await changed(join(root, 'node_modules/.package-lock.json')),
  )
  for await (const path of glob('src/**/*.ts', { cwd: root }))
    newest = Math.max(newest, await changed(join(root, path)))
  return newest
}

/** Several processes may do it at once: the first to end wins. */
async function makeBundle(name: string): Promise<void> {
  await mkdir(CACHE, { recursive: true })
  const own = await mkdtemp(join(CACHE, 'new-'))
  await build({
    absWorkingDir: root,
    entryPoints: ENTRIES.map(entry => `src/${entry}.ts`),
    outbase: 'src',
    outdir: own,
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    target: 'node24',
    // Native code, what users' modules import too, and a CommonJS package whose names are imported as it runs.
    external: ['esbuild', 'onnxruntime-*', '@tensorflow/*', 'prom-client'],
    banner: { js: `const require = process.getBuiltinModule('module').createRequire(import.meta.url)` },
    plugins: [{ name: 'own-urls', setup: ({ onLoad }) => onLoad({ filter: /[\\/]src[\\/].*\.ts$/ }, withOwnUrl) }],
  })
  await writeFile(join(own, 'package.json'), '{"type": "module"}')
  await rename(own, join(CACHE, name)).catch(() => rm(own, { recursive: true }))
  await removeOutdated()
}

/** Not at once: tests that are still running may use an older bundle. */
async function removeOutdated(): Promise<void> {
  for (const name of await readdir(CACHE)) {
    const path = join(CACHE, name)
    const { mtimeMs } = await stat(path).catch(() => ({ mtimeMs: Date.now() }))
    if (Date.now() - mtimeMs > DAY_MS) await rm(path, { recursive: true, force: true })
  }
}

/** Modules find pages, texts and threads beside their source. */
async function withOwnUrl({ path }: { path: string }) {
  const text = await readFile(path, 'utf8')
  return {
    contents: text.replaceAll('import.meta.url', JSON.stringify(pathToFileURL(path).href)),
    loader: 'ts' as const,
  }
}
