// Does joining pay for four sites that have only 40 examples each, with default settings? The same command resumes.
//   node experiments/fine-tuning/small-sites.ts <folder of RNNLG, as for rnnlg.ts> <output folder> [more flags of `murmur compare`]
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import type { ArmRecord } from '../../src/tasks/compare/arm-store.ts'
import { differencesOf, type Scores } from '../../src/tasks/compare/comparison.ts'
import { murmur, trainTogether } from './local-sites.ts'

const DOMAINS = ['hotel', 'laptop', 'restaurant', 'tv']
const EXAMPLES = 40

const [source, out, ...flags] = process.argv.slice(2)
if (!source || !out) throw new Error('Expected the folder of RNNLG and an output folder')
const at = (...names: string[]): string => resolve(out, ...names)

if (!DOMAINS.every(domain => existsSync(at(domain, 'report.json')))) {
  mkdirSync(out, { recursive: true })
  for (const domain of DOMAINS) {
    const lines = readFileSync(join(source, `${domain}-train.jsonl`), 'utf8').split('\n')
    writeFileSync(at(`${domain}.jsonl`), `${lines.slice(0, EXAMPLES).join('\n')}\n`)
  }
  await trainTogether(
    ['--base', 'HuggingFaceTB/SmolLM2-135M-Instruct'],
    DOMAINS.map(domain => ['--data', at(`${domain}.jsonl`), '-d', at(domain), '--name', domain]),
  )
}

for (const domain of DOMAINS)
  console.log(
    JSON.stringify(await murmur(['compare', at(domain), '--data', join(source, `${domain}-test.jsonl`), ...flags])),
  )

/** All sites' examples as one test set. */
function pooled(arm: keyof ArmRecord['scores']): Scores {
  const sites = DOMAINS.map(
    (domain): Scores => JSON.parse(readFileSync(at(domain, 'compare', 'scores.json'), 'utf8')).scores[arm],
  )
  const [each, answers] = [sites.flatMap(site => site.each), sites.flatMap(site => site.answers)]
  const tokens = sites.reduce((sum, site) => sum + site.tokens, 0)
  return { ...sites[0]!, each, answers, tokens, examples: each.length, generated: answers.length }
}

for (const arm of ['together', 'personal'] as const)
  console.log(JSON.stringify({ arm, overAlone: differencesOf(pooled(arm), pooled('alone'), 'alone') }))
