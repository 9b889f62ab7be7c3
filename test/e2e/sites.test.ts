import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { readCheckpoint } from '../../src/run/checkpoint/checkpoint.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

const PEER = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay', '--threads', '1', '--wait-for', '2']
const RUN = ['model={layers: 1, width: 32, heads: 2, context: 16}', 'data.partitions=1', 'steps=200']

test('a slow, small site that sleeps near the end leaves with the same model, which knows both texts', async t => {
  const { folder } = await runFolder(t)
  const site = (name: string, text: string) => {
    writeFileSync(join(folder, `${name}.txt`), text)
    return [...PEER, '--name', name, '--data', join(folder, `${name}.txt`), '--directory', join(folder, name)]
  }
  const lab = spawnMurmur(t, [
    'start',
    ...RUN.flatMap(key => ['--set', key]),
    ...site('lab', 'abcdefgh'.repeat(20_000)),
  ])
  const [invitation] = (await lab.listening()).invitations
  const laptop = spawnMurmur(t, ['join', invitation!, '--cpu-share', '10%', ...site('laptop', '87654321'.repeat(4000))])
  await laptop.event('step', ({ step }) => step >= 120)
  laptop.kill('SIGSTOP')
  await lab.event('warning', ({ reason }) => reason === 'site-away').finally(() => laptop.kill('SIGCONT'))
  for (const [peer, other] of [
    [lab, 'laptop'],
    [laptop, 'lab'],
  ] as const) {
    const { code, err } = await peer.ended
    t.is(code, 0, err)
    t.log(peer.latest('evaluation')!.loss)
    t.true(peer.latest('evaluation')!.loss < 1)
    t.like(peer.latest('result'), { sharedWith: [{ name: other }], remedy: null })
  }
  const [a, b] = await Promise.all(['lab', 'laptop'].map(name => readCheckpoint(join(folder, name, 'checkpoints'))))
  t.deepEqual(a!.state.parameters, b!.state.parameters)
})
