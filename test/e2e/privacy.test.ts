import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

const SPENT = 'privacy-spent'

test('a peer stops when its privacy budget is spent, and a restart without the option does not forget it', async t => {
  const { folder, yaml } = await runFolder(t, { steps: 500 })
  const directory = join(folder, 'run')
  const args = ['train', yaml, '--directory', directory]
  const first = spawnMurmur(t, [...args, '--privacy', 'epsilon=2,noise=0.7'])
  const { code, err, last } = await first.ended
  t.is(code, 0, err)
  const { spent, of } = last.privacy as { spent: number; of: number }
  const steps = last.step as number
  t.true(spent <= of && of === 2, `${spent}`)
  t.true(steps > 0 && steps < 500, `${steps}`)
  t.is(first.latest('warning')?.reason, SPENT)
  const record = join(directory, 'privacy.json')
  const kept = await readFile(record, 'utf8')
  t.is(JSON.parse(kept).spent[0].steps, steps)

  const again = spawnMurmur(t, args)
  t.is((await again.ended).code, 0)
  t.deepEqual(again.all('step'), [])
  t.is(again.latest('warning')?.reason, SPENT)
  t.is(await readFile(record, 'utf8'), kept)

  t.is((await spawnMurmur(t, [...args, '--steps', '600']).ended).code, 37)

  await rm(`${directory}-2`, { recursive: true })
  await rm(record) // as if it had trained without protection
  const late = await spawnMurmur(t, [...args, '--privacy', 'epsilon=2']).ended
  t.is(late.code, 2)
  t.regex(late.err, /expected a run directory that has not trained without it/)
})

test('a killed peer has written down its steps before it made them', async t => {
  const { folder, yaml } = await runFolder(t)
  const directory = join(folder, 'run')
  const peer = spawnMurmur(t, ['train', yaml, '--steps', '100000', '--directory', directory, '--privacy', 'epsilon=8'])
  await peer.event('step', ({ step }) => step >= 60)
  peer.kill('SIGKILL')
  await peer.ended
  const { spent } = JSON.parse(await readFile(join(directory, 'privacy.json'), 'utf8'))
  t.true(spent[0].steps >= peer.latest('step')!.step)
})

test('a model in stages cannot protect the text of its peers', async t => {
  const { folder, yaml } = await runFolder(t)
  const args = ['--set', 'stages=2', '--directory', join(folder, 'run'), '--privacy', 'epsilon=8']
  const { code, err } = await spawnMurmur(t, ['start', yaml, ...args, '--listen', '127.0.0.1:0', '--no-mdns']).ended
  t.is(code, 2)
  t.regex(err, /--privacy: expected a model that this peer trains as a whole, got one in stages/)
})
