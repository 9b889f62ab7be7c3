import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build, type Plugin, stop } from 'esbuild'
import { brotli } from './server/packed-file.ts'
import { RUNTIME_PATHS } from './server/runtime-paths.ts'

/**
 * What browsers load by name; what several of them need comes in files of its own. The chat's service worker sees only what begins with
 * `/chat`.
 */
const ENTRIES = {
  peer: './peer/worker.ts',
  trainer: '../compute/trainer/worker.ts',
  'chat-answer': './answer/worker.ts',
  'chat-offline': './answer/offline.ts',
}

/**
 * What libraries load by themselves and no page uses, with the code that takes its place: TensorFlow.js's ways to store
 * and fetch its own models, and its optimizers. Its platform tolerates that the stores are missing.
 */
const UNUSED: readonly [file: RegExp, contents: string][] = [
  [/tfjs-core.dist.io.(browser_files|http|indexed_db|local_storage)\.js$/, 'module.exports = {}'],
  [/tfjs-core.dist.optimizers.register_optimizers\.js$/, 'export function registerOptimizers() {}'],
]

const withoutUnused: Plugin = {
  name: 'without-unused',
  setup({ onLoad }) {
    for (const [filter, contents] of UNUSED) onLoad({ filter }, () => ({ contents }))
  },
}

/** secretlint imports `node:path` only to name the file of a key, and murmur gives it no file. */
const secretlintWithoutPath: Plugin = {
  name: 'secretlint-without-path',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^node:path$/ }, ({ importer, path }) =>
      importer.includes('@secretlint') ? { path, namespace: 'empty' } : undefined,
    )
    onLoad({ filter: /./, namespace: 'empty' }, () => ({ contents: 'export default {}' }))
  },
}

/**
 * Everything that browsers run, by its path below the page. package.json's `browser` names what replaces the parts of the source that
 * need Node; anything else of Node fails here.
 * @param more entries by name, with absolute paths
 */
export async function bundle(more: Readonly<Record<string, string>> = {}): Promise<ReadonlyMap<string, Uint8Array>> {
  const folder = dirname(fileURLToPath(import.meta.url))
  const { outputFiles } = await build({
    absWorkingDir: folder,
    entryPoints: { ...ENTRIES, ...more },
    outdir: folder,
    write: false,
    bundle: true,
    splitting: true,
    minify: true,
    format: 'esm',
    platform: 'browser',
    target: 'es2024',
    plugins: [secretlintWithoutPath, withoutUnused],
    logLevel: 'silent',
    conditions: ['onnxruntime-web-use-extern-wasm'],
  })
  return new Map(outputFiles.map(({ path, contents }) => [path.slice(folder.length), contents]))
}

/**
 * Ends esbuild's process, which would hold 150 MB for as long as this one runs. Bundles that are still being made fail.
 */
export const endBundler = stop

/** Where the files of ONNX Runtime are, by their path below the page. */
export function runtimeFiles(): ReadonlyMap<string, URL> {
  const paths = Object.values(RUNTIME_PATHS).flat()
  return new Map(paths.map(path => [path, new URL(import.meta.resolve(`onnxruntime-web${path}`))]))
}

/** `npm run build`: the published package has all files compressed, and neither a bundler nor that runtime. */
if (import.meta.main) {
  const target = process.argv[2]!
  await mkdir(target, { recursive: true })
  const files = new Map<string, Uint8Array>(await bundle())
  for (const [path, url] of runtimeFiles()) files.set(path, await readFile(url))
  for (const [path, bytes] of files) await writeFile(join(target, `${path}.br`), await brotli(bytes))
}
