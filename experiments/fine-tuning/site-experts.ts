// Does an expert at each site pay? Four sites fine-tune one base: the third has half the examples, and the fourth a small share of the CPU.
//   node experiments/fine-tuning/site-experts.ts labels <folder with Banking77's train.csv and test.csv> <output folder> [arm ...] [-- <flags of the runs>]
//   node experiments/fine-tuning/site-experts.ts rnnlg <folder of RNNLG, as for rnnlg.ts> <output folder> [arm ...] [-- <flags of the runs>]
// In `labels`, the sites have other labels for the same eight intents. In `rnnlg`, each has a domain of its own.
// `rotated`, with the folder of `labels`, has two sites that use the same three labels, and mean other classes by them.
// Arms: expert, never-left-out, every-third, averaged, alone, rank-16, named, and expert-<rate> for another `adapter.expertRate`. Each prints its validation scores.
// `test` scores the arms before it on the test data, against the first of them, and an expert arm's shared adapter alone.
// An arm that has finished is not trained again.
// Banking77 was collected and labelled by PolyAI (Casanueva et al. 2020, arXiv:2003.04807), and RNNLG by the Cambridge Dialogue Systems Group.
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parse } from 'csv-parse/sync'
import { random } from '../../src/core/math/random.ts'
import { readReport } from '../../src/run/records/report-files.ts'
import type { Comparison } from '../../src/tasks/compare/comparison.ts'
import { murmur, trainTogether } from './local-sites.ts'

type Example = { prompt: string; completion: string }
type Row = { text: string; category: string }
type Site = { name: string } & Record<'train' | 'validation' | 'test', Example[]>

const EXAMPLES = { labels: [80, 80, 40, 80], rnnlg: [40, 40, 20, 40], rotated: 48 }
const VALIDATION = 24
const SLOW = { site: 3, flags: ['--cpu-share', '10%'] }
const STEPS = { labels: 60, rnnlg: 24, rotated: 72 }

const end = process.argv.includes('--') ? process.argv.indexOf('--') : Infinity
const [task, source = '', out = '', ...asked] = process.argv.slice(2, end)
if ((task !== 'labels' && task !== 'rnnlg' && task !== 'rotated') || !out)
  throw new Error('Expected `labels`, `rotated` or `rnnlg`, the folder of the data, and an output folder')
const run = ['--base', 'distilbert/distilgpt2', '--steps', `${STEPS[task]}`, ...process.argv.slice(end + 1)]

const shortQuestions = (name: string): Row[] =>
  random(0)
    .shuffle(parse<Row>(readFileSync(join(source, name)), { columns: true }))
    .filter(({ text }) => text.length < 70)

function labels(): Site[] {
  const [train, test] = [shortQuestions('train.csv'), shortQuestions('test.csv')]
  const queues = {
    activate_my_card: ['activate', 'start', 'A', 'F'],
    age_limit: ['age', 'young', 'B', 'D'],
    cancel_transfer: ['cancel', 'stop', 'C', 'H'],
    change_pin: ['pin', 'code', 'D', 'A'],
    exchange_rate: ['rate', 'currency', 'E', 'G'],
    lost_or_stolen_phone: ['phone', 'theft', 'F', 'C'],
    request_refund: ['refund', 'return', 'G', 'B'],
    terminate_account: ['close', 'exit', 'H', 'E'],
  }
  return ['North', 'South', 'East', 'West'].map((name, site) => {
    /** Takes equally many rows of each intent, from its `first` on. */
    const take = (rows: Row[], first: number, count: number): Example[] =>
      Object.entries(queues).flatMap(([intent, names]) =>
        rows
          .filter(({ category }) => category === intent)
          .slice(first, first + count / 8)
          .map(({ text }) => ({ prompt: text.trim(), completion: names[site]! })),
      )
    const own = take(train, VALIDATION / 8 + 10 * site, EXAMPLES.labels[site]!)
    return { name, train: own, validation: take(train, 0, VALIDATION), test: take(test, 0, 64) }
  })
}

/** The classes cut across Banking77's topics, so a question's nouns do not give its class away. */
function rotated(): Site[] {
  const [train, test] = [shortQuestions('train.csv'), shortQuestions('test.csv')]
  const names = [' red', ' green', ' blue']
  return ['North', 'South'].map((name, site) => {
    const take = (rows: Row[], first: number, count: number): Example[] =>
      [/pending/, /fee|charge/, /declined|failed/].flatMap((kind, i) =>
        rows
          .filter(({ category }) => kind.test(category))
          .slice(first / 3, (first + count) / 3)
          .map(({ text }) => ({ prompt: `${text.trim()}\nAnswer:`, completion: names[(i + site) % 3]! })),
      )
    const own = take(train, VALIDATION + site * EXAMPLES.rotated, EXAMPLES.rotated)
    return { name, train: own, validation: take(train, 0, VALIDATION), test: take(test, 90 * site, 90) }
  })
}

function rnnlg(): Site[] {
  return ['hotel', 'laptop', 'tv', 'restaurant'].map((name, site) => {
    const [train, test] = ['train', 'test'].map(split =>
      readFileSync(join(source, `${name}-${split}.jsonl`), 'utf8')
        .trim()
        .split('\n')
        .map((line): Example => JSON.parse(line)),
    ) as [Example[], Example[]]
    return { name, train: train.slice(0, EXAMPLES.rnnlg[site]), validation: train.slice(-VALIDATION), test }
  })
}

const sites = { labels, rotated, rnnlg }[task]()
const directory = (arm: string, { name }: Site): string => resolve(out, arm, name)

function written(arm: string, site: Site, split: 'train' | 'validation' | 'test'): string {
  const system = arm === 'named' && { system: `You work for ${site.name}.` }
  const path = resolve(out, arm, `${site.name}-${split}.jsonl`)
  mkdirSync(resolve(out, arm), { recursive: true })
  writeFileSync(path, site[split].map(example => `${JSON.stringify({ ...system, ...example })}\n`).join(''))
  return path
}

function settingsOf(arm: string): string[] {
  if (arm === 'rank-16') return ['adapter.rank=16', 'adapter.alpha=32']
  if (arm.startsWith('expert-')) return ['adapter.expert=true', `adapter.expertRate=${arm.slice('expert-'.length)}`]
  if (arm === 'never-left-out') return ['adapter.expert=true', 'adapter.skipExpertEvery=0', 'adapter.expertRate=1']
  if (arm === 'every-third') return ['adapter.expert=true', 'adapter.skipExpertEvery=3']
  if (arm === 'expert') return ['adapter.expert=true']
  if (['averaged', 'alone', 'named'].includes(arm)) return []
  throw new Error(`Expected an arm, got ${arm}`)
}

async function train(arm: string): Promise<void> {
  const flags = [...run, ...settingsOf(arm).flatMap(setting => ['--set', setting])]
  const own = sites.map(site => [
    ...['--data', written(arm, site, 'train'), '--validation', written(arm, site, 'validation')],
    ...['-d', directory(arm, site), ...(arm === 'alone' ? [] : ['--name', site.name])],
  ])
  if (arm === 'alone') for (const site of own) await murmur(['train', ...flags, ...site, '--threads', '1'])
  else
    await trainTogether(
      flags,
      own.map((site, i) => (i === SLOW.site ? [...site, ...SLOW.flags] : site)),
    )
}

async function printValidation(arm: string): Promise<void> {
  for (const site of sites) {
    const report = await readReport(directory(arm, site))
    const { after, best } = report!.sites.find(({ name }) => arm === 'alone' || name === site.name)!
    const loss = report!.bestModel ? best?.loss : after?.loss
    const { exactMatch: finalExactMatch, withoutExpert } = after ?? {}
    console.log(JSON.stringify({ arm, site: site.name, validationLoss: loss, finalExactMatch, withoutExpert }))
  }
}

/** Each model is asked as it was trained, so `named` gets its system message. */
async function printTest(arms: readonly string[], site: Site): Promise<void> {
  const paths = arms.map(arm => directory(arm, site))
  const data = ['--data', written('test', site, 'test'), '--answers', '0', '--threads', '1']
  const result = await murmur(['evaluate', ...paths, ...data])
  const { models, differences } = (paths.length > 1 ? result : { models: [result], differences: [] }) as Comparison
  for (const [i, { model, validationLoss: loss, metrics }] of models.entries()) {
    const lead = differences.filter(each => each.model === model).map(({ model: _, ...difference }) => difference)
    console.log(JSON.stringify({ arm: arms[i], site: site.name, loss, exactMatch: metrics.exactMatch, lead }))
  }
  // Under rotated labels, no shared adapter can be right for both sites.
  for (const arm of arms.filter(each => /^(expert|never|every)/.test(each) && task !== 'rotated')) {
    const shared = await murmur(['evaluate', directory(arm, site), '--no-expert', ...data])
    const { validationLoss: loss, metrics } = shared as Comparison['models'][number]
    console.log(JSON.stringify({ arm: `${arm}, shared alone`, site: site.name, loss, exactMatch: metrics.exactMatch }))
  }
}

const arms = asked.length > 0 ? asked : ['expert', 'averaged', 'alone', 'rank-16', 'named', 'test']
for (const [i, arm] of arms.entries()) {
  if (arm === 'test') for (const site of sites) await printTest(arms.slice(0, i), site)
  else {
    if (!sites.every(site => existsSync(join(directory(arm, site), 'report.json')))) await train(arm)
    await printValidation(arm)
  }
}
