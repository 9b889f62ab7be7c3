// Do many real peers on this machine end with one model? Each is a site with its own text, and has the default settings but for a tiny model.
//   node experiments/network/many-processes.ts <output folder> [peers]

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import type { RunReport } from '../../src/core/events/run-report.ts'
import { random } from '../../src/core/math/random.ts'
import { murmur } from '../fine-tuning/local-sites.ts'

const [out, peers = 32] = process.argv.slice(2)
if (!out) throw new Error('Expected an output folder')
mkdirSync(out, { recursive: true })

const sites = Array.from({ length: Number(peers) }, (_, site) => {
  const [stream, name] = [random(site), `site-${site}`]
  const words = ['red', 'green', 'blue', name]
  writeFileSync(join(out, `${name}.txt`), Array.from({ length: 3000 }, () => words[stream.integer(4)]).join(' '))
  return [
    '--data',
    join(out, `${name}.txt`),
    '-d',
    join(out, 'runs', name),
    '--name',
    name,
    '--backend',
    'cpu',
    '--wait-timeout',
    '20m',
  ]
})
const settings = [
  'model.layers=1',
  'model.width=16',
  'model.heads=2',
  'model.context=16',
  'batch=2',
  'evaluation.batches=2',
  'steps=12',
]
const local = ['--threads', '1', '--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns']
const invitation = Promise.withResolvers<string>()
const start = ['start', ...settings.flatMap(setting => ['--set', setting]), '--wait-for', `${sites.length}`]
const ends = [murmur([...start, ...sites[0]!, ...local], invitation.resolve)]
// A start takes seconds of a core, so each peer starts a while after the one before it.
for (const site of sites.slice(1)) {
  const listening = Promise.withResolvers<string>()
  ends.push(murmur(['join', await invitation.promise, ...site, ...local], listening.resolve))
  await listening.promise
  await setTimeout(4000)
}
await Promise.all(ends)

const report = (await murmur(['report', join(out, 'runs', 'site-0')])) as RunReport
const holders = report.sites.filter(site => site.after && !site.otherModel).length
console.log({ peers: sites.length, holders, missing: report.sites.filter(site => site.missing).length })
process.exitCode = holders === sites.length ? 0 : 1
