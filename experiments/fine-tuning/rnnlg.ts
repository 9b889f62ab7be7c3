// Do four sites with a domain each learn to write sentences as well as training on their pooled data does?
//   node experiments/fine-tuning/rnnlg.ts <folder> <new output folder> [more flags of the runs, such as --seed 1]
// The folder has <domain>-train.jsonl and <domain>-test.jsonl, with a dialogue act in `prompt` and its sentence in `completion`.
// RNNLG was collected by the Cambridge Dialogue Systems Group (Wen et al. 2015 and 2016).
import { join, resolve } from 'node:path'
import type { Comparison } from '../../src/tasks/compare/comparison.ts'
import { murmur, trainTogether } from './local-sites.ts'

const DOMAINS = ['hotel', 'laptop', 'restaurant', 'tv']
const ARMS = ['swarm', 'alone', 'pooled', 'base'] as const

const [source, out, ...flags] = process.argv.slice(2)
if (!source || !out) throw new Error('Expected the folder of RNNLG and an output folder')
const base = flags.includes('--base') ? flags[flags.indexOf('--base') + 1]! : 'HuggingFaceTB/SmolLM2-135M-Instruct'
const run = ['--base', base, ...flags]
const at = (name: string): string => resolve(out, name)
const file = (domain: string, split = 'train'): string => join(source, `${domain}-${split}.jsonl`)

await trainTogether(
  run,
  DOMAINS.map(domain => ['--data', file(domain), '-d', at(`swarm-${domain}`), '--name', domain]),
)
await murmur(['train', ...run, '--data', ...DOMAINS.map(domain => file(domain)), '-d', at('pooled')])

const chrF = { swarm: 0, alone: 0, pooled: 0, base: 0 }
for (const domain of DOMAINS) {
  await murmur(['train', ...run, '--data', file(domain), '-d', at(`alone-${domain}`)])
  const paths = [at(`swarm-${domain}`), at(`alone-${domain}`), at('pooled'), base]
  const { models, differences } = (await murmur([
    'evaluate',
    ...paths,
    '--data',
    file(domain, 'test'),
    '--answers',
    '1000',
  ])) as Comparison
  for (const [i, arm] of ARMS.entries()) {
    const { model, validationLoss, metrics } = models[i]!
    const { mean, low, high } = differences.find(each => each.model === model && each.metric === 'chrF') ?? {}
    console.log(JSON.stringify({ domain, arm, loss: validationLoss, ...metrics, swarmLead: mean, low, high }))
    chrF[arm] += metrics.chrF! / DOMAINS.length
  }
}
const gain = chrF.pooled - chrF.base
console.log(JSON.stringify({ chrF, shareOfPooledGain: gain > 0 ? (chrF.swarm - chrF.base) / gain : null }))
