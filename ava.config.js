import { createHash } from 'node:crypto'
import { basename, join, relative } from 'node:path'
import { bundledPackages } from './test/support/bundled-packages.ts'
import { GC_OPTIONS } from './test/support/gc-options.ts'

const root = import.meta.dirname
/** The longest files come first: else one of them runs alone at the end. */
const LONG = `
  between-homes blockwise-webgpu commands dashboard-page fuzz hub next-round replica-webgpu report run-experiment
  silent-peers slow-relay stages swarm swarm-endings unequal-sites
  cli every-site four-weeks measuring-time stored-runs
  export pytorch-backend tutorial
`.match(/\S+/g)
const isLong = file => /[\\/](compute|network|peer)\.js$/.test(file) || LONG.includes(basename(file, '.test.ts'))
const rank = file => (isLong(file) ? 0 : /__tests__|transport\.test/.test(file) ? 1 : 2)
const mixed = file => `${rank(file)}${createHash('sha256').update(relative(root, file)).digest('hex')}`

/** AVA turns them on. Stripped types need none, and reading those of tfjs is much of a trainer's start. */
const NO_SOURCE_MAPS = '--import=data:text/javascript,process.setSourceMapsEnabled(false)'
const RESOLVE_SOURCE = `--import=${new URL('test/support/resolve-source.ts', import.meta.url)}`

/** For tests without the references: their results must not depend on the Hub, or on a PyTorch that this machine happens to have. */
export const SELF_CONTAINED = { HF_HUB_OFFLINE: '1', MURMUR_PYTHON: join(root, 'no-python') }

export default {
  files: ['test/**/*.test.ts'],
  extensions: { ts: 'module' },
  require: ['./test/support/new-connections.ts', './test/support/loopback-only.ts'],
  workerThreads: false,
  nodeArguments: [...GC_OPTIONS, NO_SOURCE_MAPS, await bundledPackages(), RESOLVE_SOURCE],
  // Most processes load the same modules: these are compiled once, which halves the time of many files.
  environmentVariables: { NODE_COMPILE_CACHE: join(root, 'node_modules/.cache/compiled') },
  // Only against hanging: a busy machine is slow, not broken. No test has a limit of its own.
  timeout: '10m',
  // On two cores. End-to-end tests wait for half of their time, so they run beside those that compute, not one after the other.
  concurrency: 4,
  sortTestFiles: (a, b) => (mixed(a) < mixed(b) ? -1 : 1),
}
