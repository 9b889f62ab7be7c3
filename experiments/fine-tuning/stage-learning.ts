// Does a fine-tuning in stages learn as much as the unsplit one, from the same data? Each call trains and scores one arm.
//   node experiments/fine-tuning/stage-learning.ts <Banking77> <new output folder> <intents> <examples> <sites> <stages> [more flags of the run]
// Every peer is a real process on loopback. Sites have different intents, and the final model is scored on each site's test questions.
// Banking77 was collected and labelled by PolyAI (Casanueva et al. 2020, arXiv:2003.04807).
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parse } from 'csv-parse/sync'
import { fixIdentity } from '../../test/support/fixed-identity.ts'
import { murmur } from './local-sites.ts'

type Row = { text: string; category: string }
type Scored = { validationLoss: number; metrics: { exactMatch: number } }

/** Longer questions are left out, to save time. */
const MOST_CHARACTERS = 70
/** The validation examples of each intent. The test questions decide nothing in a run. */
const HELD_OUT = 2

const [source, out, ...rest] = process.argv.slice(2)
if (!source || !out || rest.length < 4) throw new Error('Expected Banking77, an output folder and four numbers')
const [intentCount, examples, sites, stages] = rest.slice(0, 4).map(Number) as [number, number, number, number]
const flags = rest.slice(4)
const at = (name: string): string => resolve(out, name)

function read(name: string): Map<string, Row[]> {
  const rows = parse<Row>(readFileSync(join(source!, `${name}.csv`)), { columns: true })
  const short = rows.filter(({ text }) => text.length <= MOST_CHARACTERS)
  return Map.groupBy(short, ({ category }) => category)
}

const train = read('train')
const test = read('test')
const intents = [...train.keys()].toSorted((a, b) => train.get(b)!.length - train.get(a)!.length).slice(0, intentCount)

/** Writes the chosen rows of a site's intents, and returns the file's path. */
function write(name: string, site: number, rowsOf: (intent: string) => Row[]): string {
  const rows = intents.filter((_, i) => i % sites === site).flatMap(rowsOf)
  const lines = rows.map(({ text, category }) => `${JSON.stringify({ prompt: text, completion: category })}\n`)
  writeFileSync(at(`${name}-${site}.jsonl`), lines.join(''))
  return at(`${name}-${site}.jsonl`)
}

async function place(name: string): Promise<string[]> {
  await fixIdentity(at(name), name)
  return ['-d', at(name), '--threads', '1', '--backend', 'cpu', '--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns']
}

async function siteFlags(site: number): Promise<string[]> {
  const end = HELD_OUT + examples / intentCount
  const data = write('train', site, intent => train.get(intent)!.slice(HELD_OUT, end))
  const validation = write('validation', site, intent => train.get(intent)!.slice(0, HELD_OUT))
  return [...(await place(`site-${site}`)), '--data', data, '--validation', validation]
}

mkdirSync(out, { recursive: true })
const peers = ['--wait-for', `${sites + stages - 1}`]
const run = ['--base', 'distilbert/distilgpt2', '--set', 'heartbeat.timeout=30', ...flags]
if (stages > 1) run.push('--set', `stages=${stages}`)
const joiners: string[][] = []
for (let site = 1; site < sites; site++)
  joiners.push([...(await siteFlags(site)), ...(stages > 1 ? ['--host', 'stage-0', '--accept-exposure'] : [])])
for (let stage = 1; stage < stages; stage++)
  joiners.push([...(await place(`host-${stage}`)), '--host', `stage-${stage}`])
const invitation = Promise.withResolvers<string>()
const [summary] = await Promise.all([
  murmur(['start', ...run, ...(await siteFlags(0)), ...peers], invitation.resolve),
  ...joiners.map(async own => await murmur(['join', await invitation.promise, ...own, ...peers])),
])

const bySite: { count: number; loss: number; exactMatch: number }[] = []
for (let site = 0; site < sites; site++) {
  const file = write('test', site, intent => test.get(intent)!)
  const { validationLoss, metrics } = (await murmur([
    'evaluate',
    at('site-0'),
    '--data',
    file,
    '--threads',
    '1',
  ])) as Scored
  const count = readFileSync(file, 'utf8').trim().split('\n').length
  bySite.push({ count, loss: validationLoss, exactMatch: metrics.exactMatch })
}
const questions = bySite.reduce((sum, { count }) => sum + count, 0)
const mean = (key: 'loss' | 'exactMatch'): number =>
  bySite.reduce((sum, site) => sum + site.count * site[key], 0) / questions
const { step } = summary as { step: number }
console.log(
  JSON.stringify({ examples, sites, stages, flags, step, loss: mean('loss'), exactMatch: mean('exactMatch'), bySite }),
)
