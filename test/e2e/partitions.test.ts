import test from 'ava'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

/** They wait for more peers than will come, so nobody trains. */
const OPTIONS = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay', '--wait-for', '9']

test('four peers cover four partitions, through different members at once and after a restart', async t => {
  const { folder, yaml, text } = await runFolder(t, { heartbeat: { interval: 1, timeout: 12 } })
  const begin = async (directory: string, ...command: string[]) => {
    const peer = spawnMurmur(t, [...command, '--data', text, '--directory', directory, ...OPTIONS], { cwd: folder })
    const { invitations } = await peer.listening()
    const { detail } = await peer.event('state', ({ detail = '' }) => /partition \d of 4/.test(detail))
    return { peer, invitation: invitations[0]!, partition: /partition (\d)/.exec(detail!)![1] }
  }
  const a = await begin('a', 'start', yaml)
  const b = await begin('b', 'join', a.invitation)
  const [c, d] = await Promise.all([begin('c', 'join', a.invitation), begin('d', 'join', b.invitation)])
  t.deepEqual([a, b, c, d].map(({ partition }) => partition).toSorted(), ['1', '2', '3', '4'])
  for (const { peer } of [b, c, d]) {
    peer.kill('SIGKILL')
    await peer.ended
  }
  t.is((await begin('d', 'join', a.invitation)).partition, d.partition)
})
