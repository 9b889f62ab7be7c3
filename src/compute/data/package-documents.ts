import { globSync, statSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { MurmurError } from '../../core/errors.ts'
import type { CorpusDocument } from './corpus-document.ts'

/**
 * The dependencies whose documentation and type declarations are the training text of a run with empty `data.paths`.
 * The list is fixed, so that a new dependency does not change the data of runs.
 */
export const documentedPackages: readonly string[] = [
  '@libp2p/circuit-relay-v2',
  '@libp2p/crypto',
  '@libp2p/dcutr', // installed for its text alone
  '@libp2p/gossipsub',
  '@libp2p/identify',
  '@libp2p/interface',
  '@libp2p/mdns',
  '@libp2p/noise',
  '@libp2p/peer-id',
  '@libp2p/ping',
  '@libp2p/tcp',
  '@libp2p/utils',
  '@libp2p/yamux',
  '@multiformats/multiaddr',
  '@tensorflow/tfjs-core',
  'commander',
  'it-pipe',
  'libp2p',
  'log-update',
  'onnxruntime-node',
  'p-event',
  'pretty-bytes',
  'pretty-ms',
  'protobufjs',
  'yaml',
  'zod',
]

/** The smallest declaration file that is included, in bytes. */
const SMALLEST_DECLARATION = 1024

/**
 * The Markdown and declaration files of `defaultCorpusPackages`, as installed with this package: the same documents in
 * the same order on every machine with the same lock file. Excludes repetitive files: declarations of tests, and those
 * under 1 KiB, which consist mostly of a licence.
 * @throws MurmurError `CORPUS_MISSING` when a package is not installed
 */
export function packageDocuments(packages: readonly string[] = documentedPackages): CorpusDocument[] {
  const require = createRequire(import.meta.url)
  return packages.flatMap(name => {
    const folder = packageFolder(name, require.resolve.paths(name) ?? [])
    return globSync('**/*.{md,d.ts}', { cwd: folder, exclude: path => /(^|[\\/])node_modules$/.test(path) })
      .filter(path => !/_test(_[a-z]+)?\.d\.ts$/.test(path))
      .map(path => ({ path: join(folder, path), name: `${name}/${path.replaceAll('\\', '/')}` }))
      .toSorted((a, b) => (a.name < b.name ? -1 : 1))
      .map(document => ({ ...document, bytes: statSync(document.path).size }))
      .filter(({ name, bytes }) => bytes >= (name.endsWith('.md') ? 1 : SMALLEST_DECLARATION))
  })
}

/** Searches the same folders as Node.js, but ignores the package's `exports`, which may hide its package.json. */
function packageFolder(name: string, searched: readonly string[]): string {
  const folder = searched
    .map(path => join(path, name))
    .find(path => statSync(join(path, 'package.json'), { throwIfNoEntry: false })?.isFile())
  if (folder) return folder
  throw new MurmurError({
    code: 'CORPUS_MISSING',
    message: `With empty \`data.paths\` a run trains on the npm package ${name}, among others, which is not in ${searched[0]}: install it there, or set \`data.paths\``,
    details: { package: name },
  })
}
