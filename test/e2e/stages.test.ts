import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import test from 'ava'
import { renderInspection } from '../../src/cli/results/inspection-text.ts'
import type { PeerState } from '../../src/dashboard/api/state.ts'
import { listCheckpoints } from '../../src/run/checkpoint/checkpoint.ts'
import type { Inspection } from '../../src/tasks/inspect/inspection.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

/** A model that no peer computes as a whole, as real processes. */

const NETWORK = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay']
/** Too little for the whole model. */
const MEMORY = ['--memory', '600kB']

test('two peers train a model that is too large for each, and put it together afterwards', async t => {
  const { folder, text, write } = await runFolder(t)
  const yaml = await write('stages.yaml', {
    model: { layers: 4, width: 32, heads: 2, context: 32 },
    stages: 2,
    data: { paths: [text], partitions: 4 },
    steps: 40,
    optimizer: { learningRate: 0.01 },
  })
  const spawn = (...args: string[]) => spawnMurmur(t, args, { cwd: folder })
  const alone = await spawn('train', yaml, '--directory', 'alone', ...MEMORY).ended
  t.is(alone.code, 2)
  t.regex(
    alone.err,
    /Expected --memory to be at least 7\d\d kB, .*got 600 kB: a run with more `stages` or `slices` needs less/,
  )

  const first = spawn('start', yaml, '--directory', 'a', ...MEMORY, ...NETWORK)
  const { invitations } = await first.listening()
  const { message } = await first.event('warning', ({ reason }) => reason === 'part-missing')
  t.regex(message, /Waiting for a host of stage-1/)
  // Without text of its own.
  const second = spawn('join', invitations[0]!, '--directory', 'b', ...MEMORY, ...NETWORK)
  for (const peer of [first, second]) {
    const { code, err } = await peer.ended
    t.is(code, 0, err)
  }
  t.deepEqual(
    [first, second].map(peer => peer.latest('trainer')!.shards),
    [['stage-0'], ['stage-1']],
  )
  t.is(first.latest('step')!.step, 40)
  t.is(second.latest('step')!.tokens, 0, 'the text is counted where it is')

  // The records of one peer tell what both host.
  const peers = (await spawn('status', 'a').ended).last.peers as PeerState[]
  const hosted = Object.fromEntries(peers.map(({ id, shards }) => [id, shards]))
  t.deepEqual(
    [first, second].map(peer => hosted[peer.latest('trainer')!.by]),
    [['stage-0'], ['stage-1']],
  )
  const inspection = (await spawn('inspect', 'b').ended).last as unknown as Inspection
  t.deepEqual(inspection.records?.shards, ['stage-1'])
  t.regex(renderInspection(inspection, false), /^shards +stage-1$/m)

  const half = await spawn('generate', 'b').ended
  t.is(half.code, 2)
  t.regex(half.err, /lacks stage-0, which this needs: pass --from/)
  const { loss } = first.latest('evaluation')!
  const { last, err } = await spawn('evaluate', 'b', '--from', 'a').ended
  t.true(Math.abs((last.validationLoss as number) - loss) < 0.02, `${last.validationLoss} and ${loss} ${err}`)
  t.is((await spawn('evaluate', 'a').ended).last.validationLoss, last.validationLoss, 'it has collected stage-1')
})

test('when the only host of a stage dies, another goes on from its copy', async t => {
  const { folder, text, write } = await runFolder(t)
  const yaml = await write('moves.yaml', {
    model: { layers: 2, width: 16, heads: 2, context: 16 },
    stages: 2,
    data: { paths: [text], partitions: 4 },
    steps: 1_000_000,
    heartbeat: { interval: 0.1, timeout: 3 },
  })
  const spawn = (...args: string[]) => spawnMurmur(t, [...args, ...NETWORK], { cwd: folder })
  const first = spawn('start', yaml, '--directory', 'a')
  const [invitation] = (await first.listening()).invitations
  const second = spawn('join', invitation!, '--directory', 'b', '--host', 'stage-1')
  // A third peer that came first would rightly send the founder to the vacant stage.
  await first.event('step')
  const third = spawn('join', invitation!, '--directory', 'c', '--host', 'stage-0', '--data', text, '--accept-exposure')
  await third.event('step', ({ step }) => step >= 3)
  // Only a recent copy is used, and a busy machine sends copies rarely.
  const copies = () => Promise.all(['a', 'c'].map(site => listCheckpoints(join(folder, site, 'copies/stage-1'))))
  while (!(await copies()).flat().some(({ step }) => step >= 0.75 * second.latest('step')!.step)) await setTimeout(50)
  second.kill('SIGKILL')
  const { shards } = await first.event('trainer', ({ shards }) => shards[0] === 'stage-1')
  t.deepEqual(shards, ['stage-1'])
  const { step } = third.latest('step')!
  await third.event('step', event => event.step >= step + 5)
  for (const peer of [first, third]) peer.kill('SIGINT')
  for (const peer of [first, third]) t.is((await peer.ended).code, 0)
})

test('a stage without host or copy begins anew only by order, and then results and commands say so', async t => {
  const { folder, text, write } = await runFolder(t)
  const model = { layers: 1, width: 16, heads: 2, context: 16 }
  const heartbeat = { interval: 0.5, timeout: 5 }
  const yaml = await write('reset.yaml', {
    model,
    stages: 2,
    data: { paths: [text], partitions: 4 },
    steps: 1_000_000,
    heartbeat,
  })
  const spawn = (...args: string[]) => spawnMurmur(t, args, { cwd: folder })
  const first = spawn('start', yaml, '-d', 'a', ...NETWORK)
  const [invitation] = (await first.listening()).invitations
  const lost = spawn('join', invitation!, '-d', 'b', '--name', 'lab-b', ...NETWORK)
  await first.event('status', ({ step }) => step > 0)
  lost.kill('SIGKILL')
  await first.event('warning', ({ reason }) => reason === 'part-unhosted')
  rmSync(join(folder, 'a/copies'), { recursive: true, force: true })
  const next = spawn('join', invitation!, '-d', 'c', '--host', 'stage-1', ...NETWORK)
  await next.event('warning', ({ message }) => message.includes('the run waits for lab-b'))
  t.is((await spawn('reset', 'stage-1', '-d', 'c').ended).code, 2, 'it lacks the key')
  t.regex((await spawn('reset', 'stage-2', '-d', 'a').ended).err, /Expected one of stage-0, stage-1, got "stage-2"/)
  t.is(next.latest('step'), undefined)
  await spawn('reset', 'stage-1', '-d', 'a').ended
  await next.event('step')
  await spawn('stop', 'a').ended
  for (const peer of [first, next]) t.is((await peer.ended).code, 0)
  t.like(next.latest('result'), { model: first.latest('result')!.model, shards: [{ version: 0 }, { version: 1 }] })
  t.regex((await spawn('export', 'a', '--huggingface', 'model').ended).err, /The organizer reset stage-1/)
})
