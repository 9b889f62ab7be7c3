// npm run check:changed [-- --watch --no-tests]
// Checks types, lint, import rules and the nearest tests of what differs from HEAD.
import { spawn } from 'node:child_process'
import { existsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { changedFiles } from '../support/changed-tests.ts'

const ROOT = join(import.meta.dirname, '../..')
const LOOK_MS = 500

/** The TypeScript projects, each with the files whose change has it checked. `npm run check` checks all of them. */
const PROJECTS: Readonly<Record<string, RegExp>> = {
  '.': /\.ts$/,
  'src/browser': /^src\/(browser|\w+\/page)\//,
  'src/web': /^src\/web\//,
}

/** The programs' scripts are run directly, because Windows starts those in node_modules/.bin only through a shell. */
const TSGO = 'node_modules/@typescript/native-preview/bin/tsgo'
const BIOME = 'node_modules/@biomejs/biome/bin/biome'
const DEPCRUISE = 'node_modules/dependency-cruiser/bin/dependency-cruiser.mjs'
const AVA = 'node_modules/ava/entrypoints/cli.mjs'

const options = { watch: { type: 'boolean' }, tests: { type: 'boolean', default: true } } as const
const { values } = parseArgs({ options, allowNegative: true })

function checksOf(changed: readonly string[]): Map<string, string[]> {
  const files = changed.filter(file => existsSync(join(ROOT, file)))
  const sources = files.filter(file => /^src\/.*\.ts$/.test(file))
  const checks = new Map<string, string[]>()
  for (const [project, pattern] of Object.entries(PROJECTS)) {
    const cache = join('node_modules/.cache/types', project, 'tsconfig.tsbuildinfo')
    if (changed.some(file => pattern.test(file)))
      checks.set(`types of ${project}`, [TSGO, '-p', project, '--incremental', '--tsBuildInfoFile', cache])
  }
  if (files.length > 0)
    checks.set('lint', [BIOME, 'check', '--error-on-warnings', '--no-errors-on-unmatched', ...files])
  if (sources.length > 0) checks.set('import rules', [DEPCRUISE, '--max-depth', '1', ...sources])
  if (values.tests) checks.set('tests', [AVA, '--config', 'test/suites/changed.config.js'])
  return checks
}

/** Runs one check, and prints its output in one piece, since the checks run side by side. @returns whether it passed */
async function passes(name: string, args: readonly string[]): Promise<boolean> {
  const began = performance.now()
  const child = spawn(process.execPath, args, { cwd: ROOT, env: { ...process.env, MURMUR_TEST_NEAREST: '1' } })
  const chunks: string[] = []
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', text => chunks.push(text))
  const hasPassed = await new Promise<boolean>(resolve => child.once('close', code => resolve(code === 0)))
  console.log(`${hasPassed ? '✔' : '✘'} ${name} (${((performance.now() - began) / 1000).toFixed(1)} s)`)
  if (!hasPassed || name === 'tests')
    console.log(
      chunks
        .join('')
        .replace(/^ +✔ .*\n/gm, '')
        .trimEnd(),
    )
  if (!hasPassed && name === 'lint') console.log('`npm run format` mends formatting and the order of imports.')
  return hasPassed
}

if (!existsSync(join(ROOT, TSGO))) {
  console.error('The native TypeScript compiler is not installed. Run `npm ci`.')
  process.exit(1)
}
const since = process.env.MURMUR_TEST_SINCE || 'HEAD'
let checked: string | undefined
// Asking Git, unlike watching folders, works alike on every system and leaves out what the tests write.
do {
  const changed = changedFiles(ROOT, since)
  const state = changed.map(file => [file, statSync(join(ROOT, file), { throwIfNoEntry: false })?.mtimeMs]).join()
  if (state === checked) await setTimeout(LOOK_MS)
  else {
    checked = state
    console.log(`Files that differ from ${since}: ${changed.length}`)
    const results = await Promise.all(Array.from(checksOf(changed), ([name, args]) => passes(name, args)))
    process.exitCode = results.every(Boolean) ? 0 : 1
    if (values.watch) console.log('Waiting for a change. Ctrl-C ends.\n')
  }
} while (values.watch)
