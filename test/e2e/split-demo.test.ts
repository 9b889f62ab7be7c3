import { join } from 'node:path'
import test from 'ava'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

const TINY = [
  'model.layers=2',
  'model.width=16',
  'model.heads=2',
  'model.context=48',
  'evaluation.batches=2',
  'checkpoint.keep=9',
]

for (const kind of ['stage', 'expert'])
  test.serial(`the demo pins one ${kind} to each peer, and leaves a model to evaluate`, async t => {
    const { folder } = await runFolder(t)
    const run = (...args: string[]) => spawnMurmur(t, args, { cwd: folder }).ended
    const settings = ['--steps', '20', '--batch', '4', ...TINY.flatMap(each => ['--set', each])]
    const { code, err, last } = await run('demo', `--${kind}s`, '2', '-d', 'demo', ...settings)
    t.is(code, 0, err)
    const { hosts } = last as unknown as { hosts: { shard: string; validationLoss: { start: number } }[] }
    t.deepEqual(
      hosts.map(({ shard }) => shard),
      [`${kind}-0`, `${kind}-1`],
    )
    const [first, second] = [join('demo', 'peer-1'), join('demo', 'peer-2')]
    const measured = (await run('evaluate', first)).last as unknown as { validationLoss: number }
    t.true(measured.validationLoss < hosts[0]!.validationLoss.start)
    t.false('missingExperts' in measured)
    if (kind === 'expert') t.regex((await run('evaluate', first, second)).err, /`murmur evaluate <run> --from/)
    else t.regex((await run('demo', '--stages', '3', '--peers', '2')).err, /Expected at least 3 peers/)
  })
