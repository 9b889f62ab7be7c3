import { join, relative } from 'node:path'
import { costOf, readCosts } from './test/suites/costs.ts'
import { bundledPackages } from './test/support/bundled-packages.ts'
import { GC_OPTIONS } from './test/support/gc-options.ts'
import { processPool } from './test/support/warm/process-pool.ts'

const root = import.meta.dirname
const costs = readCosts()
/** A generated file runs a whole folder of tests. */
const seconds = file => (file.includes('__tests__') ? 60 : costOf(relative(root, file).replaceAll('\\', '/'), costs))

/** AVA turns them on. Stripped types need none, and reading those of tfjs is much of a trainer's start. */
const NO_SOURCE_MAPS = '--import=data:text/javascript,process.setSourceMapsEnabled(false)'
const RESOLVE_SOURCE = `--import=${new URL('test/support/resolve-source.ts', import.meta.url)}`

export default {
  files: ['test/**/*.test.ts'],
  extensions: { ts: 'module' },
  require: ['new-connections', 'loopback-only', 'self-contained', 'record-cost'].map(
    name => `./test/support/${name}.ts`,
  ),
  workerThreads: false,
  nodeArguments: [...GC_OPTIONS, NO_SOURCE_MAPS, await bundledPackages(), RESOLVE_SOURCE],
  // Most processes load the same modules: these are compiled once, which halves the time of many files.
  environmentVariables: { NODE_COMPILE_CACHE: join(root, 'node_modules/.cache/compiled'), ...(await processPool()) },
  // Only against hanging: a busy machine is slow, not broken. No test has a limit of its own.
  timeout: '10m',
  // On two cores. End-to-end tests wait for half of their time, so they run beside those that compute, not one after the other.
  concurrency: 4,
  // The dearest come first, or else one of them would run alone at the end.
  sortTestFiles: (a, b) => seconds(b) - seconds(a),
}
