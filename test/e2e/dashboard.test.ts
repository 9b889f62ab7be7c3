import { writeFile } from 'node:fs/promises'
import test, { type ExecutionContext } from 'ava'
import type { RunInfo } from '../../src/dashboard/api/run.ts'
import type { SwarmState } from '../../src/dashboard/api/state.ts'
import { answerOf } from '../support/dashboard-requests.ts'
import { type MurmurProcess, spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

const LOCAL = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay', '--backend', 'cpu', '--threads', '1']

async function urlOf(process: MurmurProcess): Promise<string> {
  return (await process.object(({ type }) => type === 'dashboard')).url as string
}

const state = (url: string, accepts: (state: SwarmState) => boolean) => answerOf(url, '/api/state', accepts)

test('one of its peers, an observer and the records show the same swarm', async t => {
  const { folder, yaml, text } = await runFolder(t)
  const start = spawnMurmur(t, ['start', yaml, '--dashboard', '0', '-d', `${folder}/a`, ...LOCAL])
  const { invitations, peer: a } = await start.listening()
  const join = spawnMurmur(t, ['join', invitations[0]!, '--data', text, '-d', `${folder}/b`, ...LOCAL])
  const { peer: b } = await join.listening()
  await start.event('exchange', ({ outcome }) => outcome === 'ok')

  const observer = spawnMurmur(t, ['dashboard', invitations[0]!, '--port', '0'])
  const directory = spawnMurmur(t, ['dashboard', folder, '--port', '0'])
  const ids = [a, b].sort()
  const both = ({ peers, edges }: SwarmState) =>
    peers.length === 2 &&
    edges.some(({ ok }) => ok > 0) &&
    peers.every(({ step, presence }) => step > 0 && presence === 'live')
  for (const [name, process] of Object.entries({ start, observer, directory })) {
    const { peers, edges } = await state(await urlOf(process), both)
    t.deepEqual(peers.map(({ id }) => id).sort(), ids, name)
    t.deepEqual(
      edges.map(edge => [edge.a, edge.b]),
      [ids],
      name,
    )
  }
  const seen = new Set([...start.all('membership'), ...join.all('membership')].map(({ peer }) => peer))
  t.deepEqual([...seen].sort(), ids)
  const metrics = await (await fetch(new URL('/metrics', await urlOf(observer)))).text()
  t.regex(metrics, /^murmur_swarm_peers\{presence="live"\} 2$/m)
  t.regex(metrics, /^libp2p_/m)
  const run = (await (await fetch(new URL('/api/run', await urlOf(observer)))).json()) as RunInfo
  t.true(invitations[0]!.startsWith(`${run.sources[0]!.name}#`), 'the address, without what lets others join')

  join.kill('SIGKILL')
  for (const process of [start, observer, directory]) {
    const { peers } = await state(await urlOf(process), ({ totals }) => totals.lost === 1)
    t.is(peers.find(({ presence }) => presence !== 'live')?.id, b)
  }
  const status = await spawnMurmur(t, ['status', folder]).ended
  t.is(status.code, 0)
  t.is((status.last as unknown as SwarmState).peers.length, 2)
  await leave(t, observer)
  await leave(t, directory)
  await leave(t, start)
})

async function leave(t: ExecutionContext, process: MurmurProcess): Promise<void> {
  process.kill('SIGINT')
  t.is((await process.ended).code, 0)
}

test('what cannot be shown is reported in one line', async t => {
  const { folder } = await runFolder(t)
  const cases: [args: string[], code: number, message: RegExp][] = [
    [['status', folder], 31, /^murmur: There is no events\.jsonl in or below /],
    [['dashboard', `${folder}/nowhere`], 31, /^murmur: Could not open .*nowhere/],
    [['status', '/ip4/127.0.0.1/tcp/1'], 20, /^murmur: .*\/ip4\/127\.0\.0\.1\/tcp\/1/],
    [['dashboard', '--port', '70000'], 2, /^murmur: .*--port/],
    [['start', '--dashboard', '70000'], 2, /^murmur: .*--dashboard/],
  ]
  for (const [args, code, message] of cases) {
    const ended = await spawnMurmur(t, args, { cwd: folder }).ended
    t.is(ended.code, code, args.join(' '))
    t.regex(ended.err, message)
    t.is(ended.err.trim().split('\n').length, 1, ended.err)
  }
  await writeFile(`${folder}/events.jsonl`, '')
  const short = await spawnMurmur(t, ['dashboard', folder], { env: { MURMUR_DASHBOARD_TOKEN: 'short' } }).ended
  t.is(short.code, 2)
  t.regex(short.err, /^murmur: MURMUR_DASHBOARD_TOKEN: .*\n$/)
})
