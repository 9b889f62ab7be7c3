import test from 'ava'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

/** A mixture of experts that two real processes share out and hold as a whole. */

const NETWORK = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay']

test('a joiner takes one of the experts, copies the other, and leaves it to those who stay', async t => {
  const { folder, text, write } = await runFolder(t)
  const yaml = await write('mixture.yaml', {
    model: {
      layers: 1,
      width: 16,
      heads: 2,
      context: 32,
      experts: 2,
      route: 'token',
      shared: 0.5,
      copyEvery: 50,
      feedback: true,
    },
    data: { paths: [text], partitions: 2 },
    steps: 1_000_000,
    heartbeat: { interval: 0.5, timeout: 5 },
  })
  const spawn = (...args: string[]) => spawnMurmur(t, args, { cwd: folder })
  const first = spawn('start', yaml, '--directory', 'a', ...NETWORK)
  const { invitations } = await first.listening()
  await first.event('step')
  const second = spawn('join', invitations[0]!, '--data', text, '--directory', 'b', ...NETWORK)
  await first.event('state', ({ detail }) => detail === 'trains expert-1')
  for (const [peer, shard] of [
    [first, 'expert-0'],
    [second, 'expert-1'],
  ] as const) {
    await peer.event('copy', event => event.outcome === 'ok' && event.shard === shard && event.age > 0)
    await peer.event('feedback', event => event.outcome === 'ok' && event.shard === shard)
  }
  second.kill('SIGKILL')
  await first.event('state', ({ detail }) => detail === 'trains expert-0, expert-1; nobody trained expert-0')
  first.kill('SIGINT')
  const { code, err } = await first.ended
  t.is(code, 0, err)

  const measured = await spawn('evaluate', 'a', '--batches', '4').ended
  t.true((measured.last.validationLoss as number) < 5.5, measured.err)
  t.is((await spawn('generate', 'a', '--tokens', '5').ended).code, 0)
  t.is((await spawn('export', 'a', '--onnx', 'model.onnx').ended).code, 0)
  const refused = await spawn('export', 'a', '--huggingface', 'model').ended
  t.is(refused.code, 2)
  t.regex(refused.err, /mixture of experts: export it with --onnx/)
  const prompted = await spawn('export', 'a', '--onnx', 'other.onnx', '--prompt', 'The court').ended
  t.regex(prompted.err, /--prompt selects a sequence-routed expert/)
})
