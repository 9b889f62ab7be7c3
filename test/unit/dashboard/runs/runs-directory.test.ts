import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { stringify } from 'yaml'
import { ALL_PEERS, type TelemetryEvent } from '../../../../src/core/events/telemetry.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import type { RunList, RunRecord } from '../../../../src/dashboard/api/runs.ts'
import type { SwarmState } from '../../../../src/dashboard/api/state.ts'
import { RunsDirectory } from '../../../../src/dashboard/runs/runs-directory.ts'
import { dashboardUnderTest } from '../../../support/dashboard-requests.ts'
import { RecordedPeer } from '../../../support/event-log.ts'

const BEGIN = 1_700_000_000_000
const HOUR = 3_600_000
const NOW = BEGIN + 10 * HOUR
const clock = { ...systemClock, date: () => NOW }

interface Recording {
  steps?: number
  stopped?: boolean
  begin?: number
  settings?: object
  /** What the peer records after its last step. */
  last?: TelemetryEvent[]
}

/** Writes the records of a peer whose run is named by one digit. */
async function record(folder: string, run: string, init: Recording = {}): Promise<void> {
  const { steps = 20, stopped = true, begin = BEGIN, settings = {}, last = [] } = init
  const peer = new RecordedPeer(`peer in ${folder}`, begin)
  for (let step = 1; step <= steps; step++) peer.step(1000)
  peer.evaluation()
  for (const event of last) peer.add(event)
  if (stopped) peer.add({ type: 'state', state: 'stopped' })
  peer.write(join(folder, 'events.jsonl'))
  const specification = stringify({ name: `run ${run}`, steps: 20, ...settings })
  await writeFile(join(folder, 'run.yaml'), `# Run ${run.repeat(32)}, with all defaults.\n${specification}`)
}

async function directory(t: ExecutionContext): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'murmur-runs-'))
  t.teardown(() => rm(path, { recursive: true, force: true }))
  return path
}

test('a directory lists its runs; peers that trained the same run at the same time are one', async t => {
  const path = await directory(t)
  await record(join(path, 'demo-1/peer-1'), 'a')
  await record(join(path, 'demo-1/peer-2'), 'a', { begin: BEGIN + 5000, steps: 5, stopped: false })
  await record(join(path, 'demo-2/peer-1'), 'a', { begin: BEGIN + HOUR })
  await record(join(path, 'alone'), 'b', { begin: BEGIN + 2 * HOUR, steps: 7, stopped: false })
  await record(join(path, 'now'), 'c', { begin: NOW - 5000, steps: 5, stopped: false })
  await mkdir(join(path, 'foreign'))
  await writeFile(join(path, 'foreign', 'events.jsonl'), 'nothing of murmur\n'.repeat(1000))
  await writeFile(join(path, 'now', 'notes.txt'), 'x')
  const { runs } = await new RunsDirectory({ clock }, path).list()
  t.deepEqual(
    runs.map(({ id, state, peers, step }) => [id, state, peers, step]),
    [
      ['now', 'live', 1, 5],
      ['alone', 'interrupted', 1, 7],
      ['demo-2/peer-1', 'finished', 1, 20],
      ['demo-1', 'finished', 2, 20],
    ],
  )
  t.like(runs[3], { run: 'a'.repeat(32), name: 'run a', from: BEGIN, to: BEGIN + 20_000, totalSteps: 20 })
  t.is(runs[3]!.tokens, 25 * 64)
  t.is(runs[3]!.validationLoss, 3)
})

test('a run that was stopped before its first step is as far as the checkpoint that it continues', async t => {
  const path = await directory(t)
  const peer = new RecordedPeer('anna', NOW - 1000)
  peer.add({ type: 'state', state: 'starting', resumed: { step: 608, tokens: 9728 } })
  peer.add({ type: 'state', state: 'stopped' }).write(join(path, 'run', 'events.jsonl'))
  await writeFile(join(path, 'run', 'run.yaml'), 'steps: 1500')
  const { runs } = await new RunsDirectory({ clock }, path).list()
  t.like(runs[0], { state: 'interrupted', step: 608, totalSteps: 1500, tokens: 9728 })
})

test('a run is finished if a peer has its result, whatever its length was to be', async t => {
  const path = await directory(t)
  const sites = { sharedWith: [], notSharedWith: [], missing: [] }
  const result = { type: 'result', model: 'a'.repeat(64), finalMean: false, ...sites, remedy: null } as const
  const progress = { type: 'progress', done: 0.02, mostlyWaits: false, without: [] } as const
  await record(join(path, 'by-time'), 'a', { settings: { steps: undefined }, last: [progress] })
  await record(join(path, 'early'), 'b', { steps: 7, last: [result] })
  await record(join(path, 'extended'), 'c', { steps: 7, last: [result, { type: 'state', state: 'starting' }] })
  const { runs } = await new RunsDirectory({ clock }, path).list()
  t.deepEqual(runs.map(({ id, state, done }) => [id, state, done]).sort(), [
    ['by-time', 'interrupted', 0.02],
    ['early', 'finished', 0.35],
    ['extended', 'interrupted', 0.35],
  ])
})

test('a run that replaces an open one with the same settings is shown in its place', async t => {
  const path = await directory(t)
  await record(join(path, 'one'), 'a')
  await record(join(path, 'two'), 'b')
  let now = 0
  const { ask } = await dashboardUnderTest(t, new RunsDirectory({ clock: { ...clock, now: () => now } }, path))
  const steps = async () =>
    (JSON.parse((await ask('/run/one/api/state')).body) as SwarmState).peers.map(({ step }) => step)
  t.deepEqual(await steps(), [20])
  await rm(join(path, 'one'), { recursive: true })
  await record(join(path, 'one'), 'a', { begin: BEGIN - HOUR, steps: 7 })
  now += HOUR
  t.deepEqual(await steps(), [7])
})

test('peers that recorded on other machines count', async t => {
  const path = await directory(t)
  const peer = new RecordedPeer('anna', BEGIN).exchange({ id: '1', partner: 'bert', ms: 1 })
  peer
    .exchange({ id: '2', partner: ALL_PEERS, ms: 1 })
    .add({ type: 'membership', change: 'joined', peer: 'carl', live: 3 })
  peer.write(join(path, 'run', 'events.jsonl'))
  const { runs } = await new RunsDirectory({ clock }, path).list()
  t.is(runs[0]!.peers, 3)
})

test('peers side by side are one run among others, named by the first', async t => {
  const path = await directory(t)
  await record(join(path, 'anna'), 'a')
  await record(join(path, 'bert'), 'a')
  await record(join(path, 'carl'), 'b')
  const runs = await new RunsDirectory({ clock: systemClock }, path).runs()
  t.deepEqual(runs.map(({ summary, files }) => [summary.id, files.map(({ folder }) => folder)]).sort(), [
    ['anna', ['anna', 'bert']],
    ['carl', ['']],
  ])
})

test('the list, the curves of a run and its own dashboard are served together', async t => {
  const path = await directory(t)
  await record(join(path, 'sweep/one'), 'a', { settings: { batch: 8 } })
  await record(join(path, 'sweep/two'), 'b', { settings: { batch: 16 } })
  const { ask } = await dashboardUnderTest(t, new RunsDirectory({ clock: systemClock }, path))
  const get = async <T>(address: string) => JSON.parse((await ask(address)).body) as T
  const { runs } = await get<RunList>('/api/runs')
  t.deepEqual(runs.map(({ id }) => id).sort(), ['sweep/one', 'sweep/two'])
  const { curves, specification } = await get<RunRecord>('/api/runs/record?run=sweep/two')
  t.like(specification, { batch: 16 })
  t.is(curves.steps.at(-1), 20)
  t.is(curves.tokens.at(-1), 20 * 64)

  t.is((await ask('/run/sweep%2Fone')).headers.location, '/run/sweep%2Fone/')
  const { peers } = await get<SwarmState>('/run/sweep%2Fone/api/state')
  t.deepEqual(
    peers.map(({ step }) => step),
    [20],
  )
  t.regex((await ask('/run/sweep%2Fone/')).body, /id="scrubber"/)
  t.regex((await ask('/')).body, /id="compare"/)
  for (const address of ['/run/none/', '/run/none/api/state', '/api/runs/record?run=none', '/api/state'])
    t.is((await ask(address)).status, 404, address)
  t.is((await ask('/api/runs/record')).status, 400)
})
