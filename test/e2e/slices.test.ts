import test from 'ava'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

/** Layers that no peer computes as a whole, as real processes. */

const NETWORK = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay']

test('two peers train slices of the same layers, and put them together afterwards', async t => {
  const { folder, text, write } = await runFolder(t)
  const yaml = await write('slices.yaml', {
    model: { layers: 2, width: 32, heads: 2, context: 32 },
    slices: 2,
    data: { paths: [text], partitions: 4 },
    steps: 40,
    optimizer: { learningRate: 0.01 },
  })
  const spawn = (...args: string[]) => spawnMurmur(t, args, { cwd: folder })
  const first = spawn('start', yaml, '--directory', 'a', ...NETWORK)
  const { invitations } = await first.listening()
  const { message } = await first.event('warning', ({ reason }) => reason === 'part-missing')
  t.regex(message, /Waiting for a host of slice-1/)
  const second = spawn('join', invitations[0]!, '--directory', 'b', ...NETWORK)
  const start = await first.event('step')
  for (const peer of [first, second]) {
    const { code, err } = await peer.ended
    t.is(code, 0, err)
  }
  t.deepEqual(
    [first, second].map(peer => peer.latest('trainer')!.shards),
    [['slice-0'], ['slice-1']],
  )
  t.is(first.latest('step')!.step, 40)
  const { loss } = first.latest('evaluation')!
  t.true(loss < start.loss - 0.3)
  const { last, err } = await spawn('evaluate', 'a').ended
  t.true(Math.abs((last.validationLoss as number) - loss) < 0.02, `${last.validationLoss} and ${loss} ${err}`)
})
