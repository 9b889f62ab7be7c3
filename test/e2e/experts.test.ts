import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { listCheckpoints } from '../../src/run/checkpoint/checkpoint.ts'
import { inspectModel } from '../../src/tasks/inspect/inspection.ts'
import { mixedTextFile } from '../support/mixed-text.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

/** A model that no peer holds as a whole, as real processes. */

const NETWORK = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay']

test('two peers train an expert each; prompts find theirs, in the swarm and in the run directories it leaves', async t => {
  const { folder, write } = await runFolder(t)
  const text = mixedTextFile(folder)
  const yaml = await write('experts.yaml', {
    model: { layers: 1, width: 16, heads: 2, context: 32, experts: 2 },
    data: { paths: [text], partitions: 2 },
    steps: 1_000_000,
  })
  const spawn = (...args: string[]) => spawnMurmur(t, args, { cwd: folder })
  const first = spawn('start', yaml, '--directory', 'a', ...NETWORK)
  const { invitations } = await first.listening()
  const second = spawn('join', invitations[0]!, '--data', text, '--directory', 'b', ...NETWORK)
  await second.event('exchange', ({ shard, outcome }) => shard === 'trunk' && outcome === 'ok')
  t.deepEqual(
    [first, second].map(peer => peer.latest('trainer')!.shards),
    [
      ['trunk', 'expert-0'],
      ['trunk', 'expert-1'],
    ],
  )
  await first.event('checkpoint')
  const missing = await spawn('generate', 'a', '--expert', 'expert-1').ended
  t.is(missing.code, 2)
  t.regex(missing.err, /holds expert-0 and not expert-1, .*pass --from/)
  const fromSwarm = async (...args: string[]) => {
    const { code, err, last } = await spawn(...args, '--from', invitations[0]!).ended
    t.is(code, 0, err)
    return last
  }
  await fromSwarm('generate', 'a', '--expert', 'expert-1', '--tokens', '5')
  const live = await fromSwarm('evaluate', 'a', '--batches', '8')
  await fromSwarm('export', 'a', '--expert', 'expert-1', '--huggingface', 'fetched')
  const { tensors } = (await inspectModel(join(folder, 'fetched')))!
  t.true(tensors.find(({ name }) => /mlp.*weight/.test(name))!.rms > 0, "the expert's values arrived")

  for (const peer of [second, first]) peer.kill('SIGINT')
  for (const peer of [second, first]) t.is((await peer.ended).code, 0)
  const losses = []
  for (const args of [['a'], ['b'], ['a', '--from', 'b']]) {
    const { last, err } = await spawn('evaluate', ...args, '--batches', '8').ended
    t.is(typeof last.validationLoss, 'number', err)
    t.deepEqual(last.missingExperts, { a: ['expert-1'], b: ['expert-0'] }[args.join()])
    t.is(last.skippedShare ?? 0, 1 - (last.tokens as number) / (live.tokens as number))
    losses.push({ loss: last.validationLoss as number, tokens: last.tokens as number })
  }
  const [a, b, whole] = losses as [(typeof losses)[0], (typeof losses)[0], (typeof losses)[0]]
  t.is(a.tokens + b.tokens, whole.tokens)
  t.is(live.tokens, whole.tokens, 'with the swarm, the sequences of both experts count')
  t.true(Math.min(a.loss, b.loss) - 0.1 < whole.loss && whole.loss < Math.max(a.loss, b.loss) + 0.1)
  // The router sends sums to expert-0, the only one that a holds.
  const { code, err } = await spawn('export', 'a', '--prompt', '8+8=16;9+9=18;', '--huggingface', 'model').ended
  t.is(code, 0, err)

  // A peer that changes its expert goes on from its copy of the new one, and keeps the old one.
  const swapped = spawn('start', yaml, '--directory', 'a', '--host', 'expert-1', ...NETWORK)
  t.is((await swapped.event('step')).step, second.latest('step')!.step + 1)
  t.is((await listCheckpoints(join(folder, 'a/copies/expert-0')))[0]?.step, first.latest('step')!.step)
})

test('a joiner with text of its own makes it the cluster of its expert', async t => {
  const { folder, text, write } = await runFolder(t)
  const yaml = await write('own.yaml', {
    model: { layers: 1, width: 16, heads: 2, context: 32, experts: 2 },
    data: { paths: [text], partitions: 2 },
    steps: 1_000_000,
  })
  const spawn = (...args: string[]) => spawnMurmur(t, args, { cwd: folder })
  const first = spawn('start', yaml, '--directory', 'a', ...NETWORK)
  const { invitations } = await first.listening()
  mkdirSync(join(folder, 'sums'))
  writeFileSync(join(folder, 'sums', 'sums.txt'), '12+30=42;7+9=16;49+1=50;3+3=6;'.repeat(1000))
  const own = ['--data', 'sums', '--host', 'expert-1', '--own-text']
  const second = spawn('join', invitations[0]!, ...own, '--directory', 'b', ...NETWORK)
  await second.event('evaluation', ({ step }) => step > 0)
  second.kill('SIGINT')
  t.is((await second.ended).code, 0)
  // Without --expert: the checkpoint's router knows the sums.
  const sums = await spawn('generate', 'b', '--prompt', '8+8=16;9+9=18;', '--tokens', '5').ended
  t.is(sums.code, 0, sums.err)
})

test('peers end a run with all experts: the first by default, others with --collect', async t => {
  const { folder, write } = await runFolder(t)
  const text = mixedTextFile(folder)
  const model = { layers: 1, width: 16, heads: 2, context: 32, experts: 2 }
  const yaml = await write('experts.yaml', { model, data: { paths: [text], partitions: 2 }, steps: 30 })
  const spawn = (...args: string[]) => spawnMurmur(t, args, { cwd: folder })
  const first = spawn('start', yaml, '--directory', 'a', ...NETWORK)
  const { invitations } = await first.listening()
  const second = spawn('join', invitations[0]!, '--data', text, '--directory', 'b', '--collect', ...NETWORK)
  for (const peer of [first, second]) t.is((await peer.ended).code, 0)
  const loss = async (...args: string[]) =>
    (await spawn('evaluate', ...args, '--batches', '8').ended).last.validationLoss
  const copied = await loss('a', '--from', 'b')
  t.is(typeof copied, 'number')
  t.deepEqual([await loss('a'), await loss('b')], [copied, copied])
})
