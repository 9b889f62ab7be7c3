import { globSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { bundledPackages } from './bundled-packages.ts'
import { cachedBundle } from './cached-bundle.ts'

/**
 * End-to-end tests start hundreds of processes, and each would spend about a second of processor time on finding and linking 1,200
 * modules. Here they load few files instead, made from the same source. `cli.test.ts` and the commands of CI run the source itself.
 */

const root = join(import.meta.dirname, '../..')

/** What `bin/murmur.js` and the threads of a peer load first. */
const ENTRIES = [
  'cli/main',
  'compute/trainer/worker',
  'compute/engine/halves/worker',
  'compute/decoder/worker',
  'experiment/cells/worker',
]

/** The environment in which Node processes, and those they start, load the bundle when asked for one of these files of the source. */
export async function bundledSource(): Promise<Record<string, string>> {
  const paths = ENTRIES.map(entry => join(root, 'src', `${entry}.ts`))
  const source = await cachedBundle({
    name: 'source',
    inputs: [import.meta.filename, ...globSync('src/**/*.ts', { cwd: root }).map(path => join(root, path))],
    entries: new Map(paths.map(path => [pathToFileURL(path).href, path])),
    options: {
      // Native code, what users' modules import too, and a CommonJS package whose names are imported as it runs.
      external: ['esbuild', 'node-datachannel', 'onnxruntime-*', '@tensorflow/*', 'prom-client'],
      plugins: [{ name: 'own-urls', setup: ({ onLoad }) => onLoad({ filter: /[\\/]src[\\/].*\.ts$/ }, withOwnUrl) }],
    },
  })
  return { NODE_OPTIONS: [process.env.NODE_OPTIONS, source, await bundledPackages()].filter(Boolean).join(' ') }
}

/** Modules find pages, texts and threads beside their source. */
async function withOwnUrl({ path }: { path: string }) {
  const text = await readFile(path, 'utf8')
  return {
    contents: text.replaceAll('import.meta.url', JSON.stringify(pathToFileURL(path).href)),
    loader: 'ts' as const,
  }
}
