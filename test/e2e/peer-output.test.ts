import { join } from 'node:path'
import test from 'ava'
import { fileWith } from '../support/data-files.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { runFolder } from '../support/run-folder.ts'

const CPU = ['--backend', 'cpu', '--threads', '1']
const LOCAL = [...CPU, '--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--wait-for', '1']

test.serial('a lone run speaks of no other sites, and its summary names a better best model', async t => {
  const { folder, yaml } = await runFolder(t, { steps: 60, sites: {}, evaluation: { every: 10, batches: 1 } })
  // The training text lacks these characters, so their loss rises.
  const [run, foreign] = [join(folder, 'run'), fileWith('a.txt', '#$%&'.repeat(500))]
  const { stdout, stderr } = await murmurInProcess('train', yaml, '--validation', foreign, '-d', run, ...CPU).ended
  t.true(stdout.includes(`, in ${join(run, 'best')}, has a lower validation loss than the final one`), stdout + stderr)
  t.notRegex(stderr, /other sites|Averaging algorithm/)
  t.regex(stdout, /^validation loss \S+ -> /m)
})

test.serial('a setting that a later --set discards refuses a new run, and not a stored one', async t => {
  const { folder, yaml } = await runFolder(t, { steps: 2 })
  const settings = ['--set', 'averaging.timeout=60', '--set', 'averaging.algorithm=sparse']
  const train = (...args: string[]) => murmurInProcess('train', yaml, ...args, '-d', join(folder, 'run'), ...CPU).ended
  await t.throwsAsync(train(...settings), { code: 'SPECIFICATION_INVALID', message: /discards .*averaging\.timeout/ })
  await train('--set', 'averaging.algorithm=sparse', '--set', 'averaging.every=5')
  const { stderr } = await train(...settings, '--set', 'averaging.every=5')
  t.regex(stderr, /warning: --set averaging\.algorithm=sparse discards .*averaging\.timeout/)
})

test.serial('the summary of a resumed run has one starting loss, and status says when its site has left', async t => {
  const { folder, yaml } = await runFolder(t, { sites: {}, evaluation: { every: 10, batches: 1 } })
  const run = join(folder, 'run')
  const start = () => murmurInProcess('start', yaml, '-d', run, ...LOCAL)
  const first = start()
  await first.printed(/step [1-9]\d* {2}validation/)
  const { stderr } = await first.stop()
  t.regex(stderr, /^Averaging algorithm: pairwise$/m)
  t.notRegex(stderr, /names no algorithm/)

  const second = start()
  await second.printed(/\d {2}validation.*\d {2}validation/s)
  await murmurInProcess('stop', run).ended
  const { stdout } = await second.ended
  t.regex(stdout, /^validation loss \S+ at step \d+.*^Before -> after/ms)

  const status = async (...flags: string[]) => (await murmurInProcess('status', run, ...flags).ended).stdout
  t.notRegex(await status(), /for good/)
  await murmurInProcess('leave', run).ended
  t.regex(await status(), /^This site has left the run for good\.\n/)
  t.like(JSON.parse(await status('--json')), { left: true })
})

test.serial('the start names the algorithm that `secure` has chosen', async t => {
  const { folder, yaml } = await runFolder(t, { averaging: { secure: true } })
  const peer = murmurInProcess('start', yaml, '-d', join(folder, 'run'), ...LOCAL)
  await peer.printed(/^starting/m)
  const { stderr } = await peer.stop()
  t.regex(stderr, /^Averaging algorithm: all-reduce, with secure aggregation$/m)
})
