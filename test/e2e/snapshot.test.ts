import { readdir, truncate } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import { exitCodeOf } from '../../src/cli/terminal/exit-codes.ts'
import { runPaths } from '../../src/run/checkpoint/run-directory.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

const NETWORK = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay', '--quiet']

test.serial('a snapshot of a running swarm starts another one, and a damaged snapshot says so', async t => {
  const { folder, yaml, text } = await runFolder(t)
  const first = spawnMurmur(t, ['start', yaml, ...NETWORK, '--directory', join(folder, 'a')])
  const [invitation = ''] = (await first.listening()).invitations
  const second = spawnMurmur(t, ['join', invitation, ...NETWORK, '--data', text, '--directory', join(folder, 'b')])
  await second.event('exchange', ({ outcome }) => outcome === 'ok')

  const live = join(folder, 'live')
  const taken = await spawnMurmur(t, ['snapshot', invitation, '--directory', live]).ended
  t.is(taken.code, 0, taken.err)
  t.is((taken.last.peers as string[]).length, 2)
  t.like(taken.last, { directory: live, optimizer: false })
  const before = first.latest('step')!.step
  await first.event('step', ({ step }) => step > before) // it trains on

  for (const peer of [first, second]) peer.kill('SIGINT')
  for (const peer of [first, second]) t.is((await peer.ended).code, 0)
  const stopped = join(folder, 'stopped')
  const saved = await spawnMurmur(t, ['snapshot', join(folder, 'a'), join(folder, 'b'), '-d', stopped]).ended
  t.like(saved.last, { optimizer: true, run: taken.last.run })

  for (const [directory, { step }] of [
    [live, taken.last],
    [stopped, saved.last],
  ] as const) {
    const args = ['start', join(directory, 'run.yaml'), ...NETWORK, '--data', text, '--directory', directory]
    const heir = spawnMurmur(t, args)
    const begun = await heir.event('step')
    t.is(begun.step, (step as number) + 1)
    t.true(begun.loss < 3, `${begun.loss}`) // a new model begins at 5.5
    heir.kill('SIGKILL')
    await heir.ended
    const { checkpoints } = runPaths(directory)
    for (const name of await readdir(checkpoints)) await truncate(join(checkpoints, name), 5000)
    const damaged = await spawnMurmur(t, args).ended
    t.is(damaged.code, exitCodeOf('CHECKPOINT_INVALID'))
    t.regex(damaged.err, /^murmur: [^\n]+\n$/)
  }
})

test.serial('a snapshot of nothing fails with one line and leaves nothing behind', async t => {
  const { folder } = await runFolder(t)
  const failed = await spawnMurmur(t, ['snapshot', join(folder, 'none'), '-d', join(folder, 'x')]).ended
  t.is(failed.code, exitCodeOf('STORAGE_FAILED'))
  t.regex(failed.err, /^murmur: [^\n]+\n$/)
  t.deepEqual((await readdir(folder)).toSorted(), ['run.yaml', 'text.txt'])
})
