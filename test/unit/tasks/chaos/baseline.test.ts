import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import { lossGap, readBaseline, writeBaseline } from '../../../../src/tasks/chaos/baseline.ts'

const curve = [
  { tokens: 100, loss: 4 },
  { tokens: 200, loss: 2 },
]

test('losses are compared at the most tokens that both swarms have seen', t => {
  t.is(lossGap(curve, curve), 0)
  t.is(lossGap([{ tokens: 150, loss: 3.3 }], curve).toFixed(3), '0.100')
  t.is(lossGap(curve, [{ tokens: 150, loss: 3 }]), 0)
  t.is(lossGap(curve, [{ tokens: 300, loss: 1 }]), 1) // nothing is known before its first point
})

test('a baseline is of one run and number of peers', async t => {
  const folder = await mkdtemp(join(tmpdir(), 'murmur-baseline-'))
  t.teardown(() => rm(folder, { recursive: true, force: true }))
  const path = join(folder, 'undisturbed.json')
  const achievement = { run: 'r', peers: 8, tokens: 200, processorMs: 1000, curve }
  await writeBaseline(path, achievement)
  t.deepEqual(await readBaseline(path, { run: 'r', peers: 8 }), achievement)
  await t.throwsAsync(readBaseline(path, { run: 'other', peers: 8 }), { code: 'RUN_MISMATCH' })
  await t.throwsAsync(readBaseline(join(folder, 'none'), { run: 'r', peers: 8 }), { code: 'STORAGE_FAILED' })
  await writeFile(path, '{}')
  await t.throwsAsync(readBaseline(path, { run: 'r', peers: 8 }), { code: 'RECORD_INVALID' })
})
