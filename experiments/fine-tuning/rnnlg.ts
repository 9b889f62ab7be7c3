// Do four sites with a domain each learn to write sentences as well as training on their pooled data does?
//   node experiments/fine-tuning/rnnlg.ts <folder> <new output folder> [more flags of the runs, such as --seed 1]
// The folder has <domain>-train.jsonl and <domain>-test.jsonl, with a dialogue act in `prompt` and its sentence in `completion`.
// RNNLG was collected by the Cambridge Dialogue Systems Group (Wen et al. 2015 and 2016).
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import type { Comparison } from '../../src/cli/compare/comparison.ts'

const DOMAINS = ['hotel', 'laptop', 'restaurant', 'tv']
const ARMS = ['swarm', 'alone', 'pooled', 'base'] as const

const [source, out, ...flags] = process.argv.slice(2)
if (!source || !out) throw new Error('Expected the folder of RNNLG and an output folder')
const base = flags.includes('--base') ? flags[flags.indexOf('--base') + 1]! : 'HuggingFaceTB/SmolLM2-135M-Instruct'
const run = ['--base', base, ...flags]
const at = (name: string): string => resolve(out, name)
const file = (domain: string, split = 'train'): string => join(source, `${domain}-${split}.jsonl`)
const stopped = new AbortController()
process.once('exit', () => stopped.abort())

/** @returns its last line */
async function murmur(args: readonly string[], onInvitation?: (invitation: string) => void): Promise<unknown> {
  const command = [join(import.meta.dirname, '../../bin/murmur.js'), ...args, '--json', '--quiet']
  const child = spawn(process.execPath, command, { stdio: ['ignore', 'pipe', 'inherit'], signal: stopped.signal })
  let last: { invitations?: string[] } = {}
  createInterface(child.stdout).on('line', text => {
    last = JSON.parse(text)
    if (last.invitations?.[0]) onInvitation?.(last.invitations[0])
  })
  const [code] = await once(child, 'close')
  if (code !== 0) throw new Error(`murmur ${args[0]} exited with ${code}: ${JSON.stringify(last)}`)
  return last
}

const site = (domain: string): string[] => [
  ...['--data', file(domain), '-d', at(`swarm-${domain}`), '--name', domain, '--wait-for', `${DOMAINS.length}`],
  ...['--threads', '1', '--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns'],
]
const invitation = Promise.withResolvers<string>()
await Promise.all([
  murmur(['start', ...run, ...site(DOMAINS[0]!)], invitation.resolve),
  ...DOMAINS.slice(1).map(async domain => await murmur(['join', await invitation.promise, ...site(domain)])),
])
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
