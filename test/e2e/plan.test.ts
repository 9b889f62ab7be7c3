import test from 'ava'
import type { Plan } from '../../src/experiment/plan/plan-forms.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

const NETWORK = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay']

test('a plan for a running swarm takes memory, speed and links from its peers', async t => {
  const { folder, yaml, text } = await runFolder(t)
  const spawn = (...args: string[]) => spawnMurmur(t, args, { cwd: folder })
  // Exchanges every few milliseconds would compete with the measurement of the link, which has five seconds.
  const first = spawn(
    'start',
    yaml,
    '--set',
    'averaging.every=1000',
    '--threads',
    '1',
    '--directory',
    'a',
    '--memory',
    '3GB',
    ...NETWORK,
  )
  const { invitations } = await first.listening()
  const second = spawn(
    'join',
    invitations[0]!,
    '--directory',
    'b',
    '--data',
    text,
    '--threads',
    '1',
    '--memory',
    '5GB',
    ...NETWORK,
  )
  for (const peer of [first, second]) await peer.event('step', ({ step }) => step >= 3)
  // Exchanges so rare that any measured link carries them.
  const { last, err } = await spawn('plan', 'a', '--set', 'averaging.every=1000000000').ended
  const { peers, links, chosen } = last as {
    peers: { memory: number; speed: number }[]
    links: { bandwidth: number; latency: number }
    chosen: string
  }
  t.deepEqual(peers.map(({ memory }) => memory).toSorted(), [3e9, 5e9], err)
  t.true(
    peers.every(({ speed }) => speed > 0 && speed !== 1),
    JSON.stringify(peers),
  )
  t.true(links.latency !== 25 && links.bandwidth !== 100, JSON.stringify(links))
  t.is(chosen, 'whole')
  for (const peer of [first, second]) peer.kill('SIGINT')
  for (const peer of [first, second]) t.is((await peer.ended).code, 0)
  const { code, err: nobody } = await spawn('plan', 'a').ended
  t.is(code, 2)
  t.regex(nobody, /no peer runs in a/)
})

test('a plan lists its forms as JSON, names a mixture, and refuses memory that no form fits in one line', async t => {
  const { yaml } = await runFolder(t)
  const mixture = ['--set', 'model.experts=4', '--set', 'model.route=token']
  const plan = spawnMurmur(t, ['plan', yaml, ...mixture, '--memory', '1kB', '--quiet'])
  const { forms, chosen, reason, notes } = (await plan.object(object => 'forms' in object)) as unknown as Plan
  t.deepEqual(
    forms.map(({ form, tokensPerSecond, bytesPerToken, bubble, fits }) => [
      form,
      [tokensPerSecond, bytesPerToken, bubble].every(Number.isFinite),
      fits,
    ]),
    ['whole', 'experts: 2', 'stages: 2'].map(form => [form, true, false]),
  )
  t.deepEqual([chosen, reason], [null, 'No layout fits the memory of these peers'])
  t.regex(notes[0]!, /^This plan is for the dense model/)
  const { code, err } = await plan.ended
  t.is(code, 2)
  t.regex(err, /^murmur: Expected --memory of at least [\d.]+ [kM]B, .* got 1 kB.*\n$/)
})
