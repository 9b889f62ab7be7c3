// npm run test:tiers -- [--list] [--record] <tier, `quarter` or file>...
// Runs AVA's and pytest's files side by side. `quarter` is this commit's share of the long tier.
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, existsSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { bundledSource } from '../support/bundled-source.ts'
import { coldPython } from '../support/python-path.ts'
import { forkingPython } from '../support/warm/forking-python.ts'
import { processPool } from '../support/warm/process-pool.ts'
import { costOf, readCosts, updateCosts } from './costs.ts'
import { filesByTier, quarterOf, TIERS, type Tier, testFiles } from './tiers.ts'

const ROOT = join(import.meta.dirname, '../..')
const AVA = 'node_modules/ava/entrypoints/cli.mjs'

const options = { list: { type: 'boolean' }, record: { type: 'boolean' } } as const
const { values, positionals } = parseArgs({ options, allowPositionals: true })
const [tiers, costs, all] = [filesByTier(), readCosts(), testFiles()]

function filesOf(word: string): string[] {
  if (TIERS.includes(word as Tier)) return tiers[word as Tier]
  if (word === 'quarter')
    return quarterOf(tiers.long, costs, execFileSync('git', ['rev-parse', 'HEAD'], { encoding: 'utf8' }).trim())
  const file = relative(ROOT, resolve(word)).replaceAll('\\', '/')
  if (all.includes(file)) return [file]
  console.error(`Expected a test file, quarter or a tier (${TIERS.join(', ')}), got ${word}`)
  process.exit(2)
}

const files = [...new Set((positionals.length > 0 ? positionals : TIERS).flatMap(filesOf))]
// The dearest come first, or else one of them would run alone at the end.
files.sort((a, b) => costOf(b, costs) - costOf(a, costs))
if (values.list) {
  console.log(files.join('\n'))
  process.exit()
}

const folder = mkdtempSync(join(tmpdir(), 'murmur-tests-'))
process.on('exit', () => rmSync(folder, { recursive: true, force: true }))
process.on('SIGINT', () => process.exit(130))
const ledger = join(folder, 'ledger.tsv')
writeFileSync(ledger, '')
const hasPython = existsSync(coldPython)
// CUDA does not survive a fork.
const mayFork = hasPython && process.platform === 'linux' && !existsSync('/dev/nvidiactl')
const env = {
  ...process.env,
  ...(await processPool()),
  MURMUR_TEST_LEDGER: ledger,
  ...(mayFork && { MURMUR_TEST_FORKING_PYTHON: await forkingPython(coldPython, folder) }),
}

async function ava(files: readonly string[], ...flags: string[]): Promise<boolean> {
  if (files.length === 0) return true
  const child = spawn(process.execPath, [AVA, ...flags, '--config', 'test/suites/listed.config.js'], {
    cwd: ROOT,
    env: { ...env, MURMUR_TEST_FILES: files.join('\n') },
    stdio: 'inherit',
  })
  return (await once(child, 'exit'))[0] === 0
}

/** Runs pytest with its output in a log, so that its lines do not mix with AVA's. */
async function pytest(files: readonly string[], log: number): Promise<boolean> {
  if (files.length === 0) return true
  // Most tests wait for a peer for part of their time, so more of them run at once than there are cores.
  const workers = ['--numprocesses', `${Math.min(3, files.length)}`, '--dist', 'loadfile', '--no-loadscope-reorder']
  const args = ['-m', 'pytest', '--disable-warnings', ...workers, ...files.map(file => join(ROOT, file))]
  const child = spawn(coldPython, args, {
    cwd: join(ROOT, 'python'),
    env: { ...env, ...(await bundledSource()), NODE_COMPILE_CACHE: join(ROOT, 'node_modules/.cache/compiled') },
    stdio: ['ignore', log, log],
  })
  return (await once(child, 'exit'))[0] === 0
}

const lastLine = (text: string): string => text.slice(text.lastIndexOf('\n', text.length - 2) + 1)
const kindOf = (file: string) => (file.endsWith('.py') ? 'python' : tiers.alone.includes(file) ? 'alone' : 'node')
const { python = [], alone = [], node = [] } = Object.groupBy(files, kindOf)
if (python.length > 0 && !hasPython) {
  console.error(`${coldPython} is missing: run .ci/references, or set MURMUR_TEST_PYTHON`)
  process.exit(2)
}
const logPath = join(folder, 'pytest.log')
const log = openSync(logPath, 'w')
const results = await Promise.all([ava(node), pytest(python, log)])
closeSync(log)
// The log of a pytest that passed would push AVA's failures out of sight.
const printed = readFileSync(logPath, 'utf8')
await new Promise(written => process.stdout.write(results[1] ? lastLine(printed) : printed, written))
results.push(await ava(alone, '--concurrency', '1'))

const measured = readCosts(ledger)
const spent = measured.values().reduce((sum, seconds) => sum + seconds, 0)
console.log(`${files.length} files took ${spent.toFixed(0)} processor seconds, and ${process.uptime().toFixed(0)} s`)
if (values.record) updateCosts(measured, all)
process.exit(results.every(Boolean) ? 0 : 1)
