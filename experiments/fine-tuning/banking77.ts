// Do three sites with disjoint Banking77 intents end with a model that knows all nine? Two of them are behind NAT.
//   node experiments/fine-tuning/banking77.ts <folder with train.csv and test.csv> <new output folder> <seed> [swarm] [pooled] [alone] [equal] [sleep] [-- <more flags of the run>]
// One site has a tenth of one core and another a quarter of its data, unless `equal` is given. With `sleep`, one is suspended for a minute.
// In those flags, {intents} stands for the names of the nine intents.
// The swarm needs root, iproute2 and nftables. Banking77 was collected and labelled by PolyAI (Casanueva et al. 2020, arXiv:2003.04807).
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { parse } from 'csv-parse/sync'
import { rawBytes } from '../../src/core/bytes/raw-bytes.ts'
import { sha256Of } from '../../src/core/bytes/sha256.ts'
import { openCheckpoint } from '../../src/run/checkpoint/open-checkpoint.ts'

const end = process.argv.includes('--') ? process.argv.indexOf('--') : Infinity
const [source, out, seed = '0', ...asked] = process.argv.slice(2, end)
const flags = process.argv.slice(end + 1)
if (!source || !out) throw new Error('Expected the folder of Banking77 and an output folder')
const arms = asked.length > 0 ? asked : ['swarm', 'pooled', 'alone']
const isEqual = arms.includes('equal')
const [SLOW, SMALL] = [1, 2]
const hosts = join(import.meta.dirname, '../../test/support/hosts.sh')
const env = { ...process.env, NET: `b77-${process.pid}` }
const at = (name: string): string => resolve(out, name)

type Row = { text: string; category: string }
const [train, test] = ['train', 'test'].map(name =>
  parse<Row>(readFileSync(join(source, `${name}.csv`)), { columns: true }),
) as [Row[], Row[]]
const intents = [...new Set(train.map(({ category }) => category))]
  .sort()
  .filter((_, i) => i % 8 === 1)
  .slice(0, 9)

function write(name: string, rows: readonly Row[], kept: readonly string[]): string {
  const lines = rows
    .filter(({ category }) => kept.includes(category))
    .map(({ text, category }) => `"${text.replaceAll('"', '""')}",${category}\n`)
  writeFileSync(at(name), `text,category\n${lines.join('')}`)
  return at(name)
}

mkdirSync(out, { recursive: true })
const sites = [0, 1, 2].map(site =>
  write(
    `site-${site}.csv`,
    train.filter((_, i) => isEqual || site !== SMALL || i % 4 === 0),
    intents.filter((_, i) => i % 3 === site),
  ),
)
const questions = [0, 1, 2].map(site =>
  write(
    `test-${site}.csv`,
    test,
    intents.filter((_, i) => i % 3 === site),
  ),
)
const run = [
  '--base',
  'HuggingFaceTB/SmolLM2-135M-Instruct',
  ...(flags.some(flag => ['--time', '--epochs'].includes(flag)) ? [] : ['--steps', '60']),
  '--seed',
  seed,
  ...flags.map(flag => flag.replace('{intents}', intents.join(' '))),
  '--set',
  'data.fields={prompt: text, completion: category}',
]

interface Line {
  addresses?: string[]
  invitations?: string[]
  metrics?: { exactMatch: number }
  exchanges?: unknown
  warnings?: unknown
  type?: string
  step?: number
  done?: number
  bytesSent?: number
}

/** @returns the first address or invitation that it prints, and its last line */
function murmur(args: readonly string[], host?: string): { address: Promise<string>; ended: Promise<Line> } {
  const command = [
    ...(host ? [hosts, 'on', host] : []),
    ...(args.includes('--cpu-share') ? ['taskset', '-c', '0'] : []),
    process.execPath,
    join(import.meta.dirname, '../../bin/murmur.js'),
    ...args,
    '--json',
    '--quiet',
  ]
  // The hosts have no route to the Hub, and joiners must get the base from the swarm.
  const own = {
    ...(host && { HF_HUB_OFFLINE: '1' }),
    ...(args[0] === 'join' && { XDG_CACHE_HOME: at(`cache-${host}`) }),
  }
  const child = spawn(command[0]!, command.slice(1), { env: { ...env, ...own }, stdio: ['ignore', 'pipe', 'inherit'] })
  const address = Promise.withResolvers<string>()
  let last: Line = {}
  let sleeps = arms.includes('sleep') && host === 'u1'
  createInterface(child.stdout).on('line', text => {
    last = JSON.parse(text)
    if (sleeps && last.type === 'progress' && last.done! > 0.7) {
      sleeps = false
      child.kill('SIGSTOP')
      setTimeout(() => child.kill('SIGCONT'), 60_000)
    }
    const [first] = last.invitations ?? last.addresses ?? []
    if (first) address.resolve(first)
  })
  const ended = once(child, 'close').then(([code, signal]) =>
    code !== 0 ? Promise.reject(new Error(`murmur ${args[0]} exited with ${code ?? signal}`)) : last,
  )
  return { address: Promise.race([address.promise, ended.then(() => '')]), ended }
}

/** By the hash of the parameters: peers that took the final mean have the same. */
const scores = new Map<string, number[]>()

async function report(name: string, { step, exchanges, bytesSent, warnings }: Line): Promise<void> {
  const model = sha256Of(rawBytes((await openCheckpoint(at(name), () => {})).state.parameters)).slice(0, 8)
  const bySite = scores.get(model) ?? []
  for (const file of questions.slice(bySite.length))
    bySite.push((await murmur(['evaluate', at(name), '--data', file, '--threads', '1']).ended).metrics!.exactMatch)
  scores.set(model, bySite)
  const exactMatch = bySite.reduce((sum, score) => sum + score) / bySite.length // every intent has 40 questions
  console.log(JSON.stringify({ seed, name, model, exactMatch, bySite, step, exchanges, bytesSent, warnings }))
}

if (arms.includes('swarm')) {
  await murmur(['data', questions[0]!, ...run.slice(0, 2), ...run.slice(-2)]).ended // downloads the base
  process.once('exit', () => execFileSync(hosts, ['down'], { env })).once('SIGINT', () => process.exit(130))
  execFileSync(hosts, ['up'], { env })
  const names = ['a', 'b', 'u1']
  const own = (i: number): string[] => [
    '--data',
    sites[i]!,
    '-d',
    at(names[i]!),
    '--name',
    names[i]!,
    '--wait-for',
    '3',
    '--threads',
    '1',
  ]
  const bootstrap = await murmur(['bootstrap', '--identity', at('bootstrap.key')], 'boot').address
  const founder = murmur(['start', ...run, '--bootstrap', bootstrap, ...own(0)], 'a')
  const invitation = await founder.address
  const joiners = [1, 2].map(i =>
    murmur(['join', invitation, ...own(i), ...(i === SLOW && !isEqual ? ['--cpu-share', '10%'] : [])], names[i]),
  )
  const summaries = await Promise.all([founder, ...joiners].map(({ ended }) => ended))
  for (const [i, summary] of summaries.entries()) await report(names[i]!, summary)
}
// Pooled data gets the examples of all three peers in each step.
for (const [name, args] of Object.entries({
  pooled: ['--batch', '12', '--data', ...sites],
  alone: ['--data', sites[0]!],
})) {
  if (arms.includes(name))
    await report(name, await murmur(['train', ...run, ...args, '-d', at(name), '--threads', '1']).ended)
}
process.exit(0) // the bootstrap node ends with its host
