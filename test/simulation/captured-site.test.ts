import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { parse } from 'yaml'
import { folderWith } from '../support/data-files.ts'
import { spawnMurmur } from '../support/murmur-process.ts'

// With the second seed, the attacker drags one site back to the initial model, and is then the only partner that accepts it.
test('a site that an attacker has pulled away returns to the honest ones', async t => {
  const experiment = parse(readFileSync(new URL('../../experiments/site-attacks.yaml', import.meta.url), 'utf8'))
  const conditions = { attack: { replay: experiment.conditions.attack['stale replay'] } }
  const folder = folderWith({ 'replay.yaml': JSON.stringify({ ...experiment, seeds: 2, conditions }) })
  const out = join(folder, 'out')
  const { code, err } = await spawnMurmur(t, ['experiment', join(folder, 'replay.yaml'), '--parallel', '1', '-d', out])
    .ended
  t.is(code, 0, err)
  const cells = JSON.parse(readFileSync(join(out, 'cells.json'), 'utf8'))
  t.is(cells.length, 2)
  for (const { samples } of cells) {
    t.true(samples.at(-1).accuracyOfWorstPeer > 0.7)
    t.is(samples.at(-1).consensusDistance, 0)
  }
})
