import test from 'ava'
import type { Recorded } from '../../../../src/core/events/telemetry.ts'
import { attentionOf } from '../../../../src/dashboard/page/attention.ts'
import { positionsOf } from '../../../../src/dashboard/page/curves/series.ts'
import { Scene } from '../../../../src/dashboard/page/graph/scene.ts'
import { hostedShards, shardsText } from '../../../../src/dashboard/page/hosted-shards.ts'
import { pictureOf } from '../../../../src/dashboard/page/picture-of.ts'
import { applyRun, applyState, emptyModel } from '../../../../src/dashboard/page/swarm-model.ts'
import { LiveSource } from '../../../../src/dashboard/sources/live-source.ts'
import { RunView } from '../../../../src/dashboard/view/run-view.ts'
import { swarmState, viewContext } from '../../../../src/dashboard/view/swarm-state.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'
import { stepEvent } from '../../run/records/events.ts'

const BEGIN = 1_700_000_000_000
const NOW = BEGIN + 60_000

const host = (by: string, shard: string, step = 10, time = NOW): Recorded[] => [
  { type: 'trainer', backend: 'cpu', threads: 1, parameters: 1, tokensPerStep: 1, shards: [shard], by, time: BEGIN },
  { type: 'state', state: 'training', by, time: BEGIN },
  stepEvent({ by, step, time }),
]

const copy = (by: string, shard: string, holder: string | null, time = NOW): Recorded => ({
  type: 'shard-copy',
  by,
  shard,
  holder,
  time,
})

function shown(...events: (Recorded | Recorded[])[]) {
  const [clock, specification] = [virtualClock(), parseSpecification('{stages: 2, steps: 400}')]
  const source = new LiveSource({ clock }, { kind: 'local', name: 'a run', specification })
  for (const event of events.flat().sort((a, b) => a.time - b.time)) source.write(event)
  const view = new RunView({ clock, source }, { version: 'test' })
  const state = swarmState(source.timeline.head, NOW, viewContext(source))
  const model = applyRun(applyState(emptyModel, state), view.info())
  return { curves: source.timeline.curves(), state, model, lacks: hostedShards(model).map(({ lack }) => lack) }
}

test('a stage is marked while it has no host, or one host and no copy', t => {
  const [a, b, lost] = [host('a', 'stage-0'), host('b', 'stage-1'), host('b', 'stage-1', 1, BEGIN)]
  t.deepEqual(shown(a, b).lacks, ['', ''], 'records that say nothing of copies')
  t.deepEqual(shown(a).lacks, ['', 'no host'])
  t.deepEqual(shown(a, b, copy('a', 'stage-0', 'b'), copy('b', 'stage-1', null)).lacks, ['', 'no copy'])
  t.deepEqual(shown(a, b, host('c', 'stage-1'), copy('b', 'stage-1', null)).lacks, ['', ''])
  const copies = [copy('a', 'stage-0', 'b', BEGIN), copy('b', 'stage-1', 'a', BEGIN)]
  t.deepEqual(shown(a, lost, copies).lacks, ['no copy', 'no host, copy at a'])
  t.is(shown(a, lost, copies, copy('a', 'stage-1', null)).lacks[1], 'no host, no copy')
})

test('nodes name what they host, and arrows lead to the next stage', t => {
  const calls: Recorded = {
    type: 'calls',
    role: 'initiator',
    by: 'z',
    partner: 'b',
    shard: 'stage-1',
    time: NOW,
    ms: [1],
    failed: 0,
    bytesSent: 1,
    bytesReceived: 1,
  }
  const { model } = shown(host('z', 'stage-0'), host('b', 'stage-1'), calls)
  const scene = new Scene()
  scene.show(
    pictureOf(
      model,
      attentionOf(model, () => false),
      'state',
    ),
    0,
  )
  t.deepEqual(
    scene.arrows.flat().map(({ id }) => scene.node(id)!.hosts),
    ['stage-0', 'stage-1'],
  )
  t.is(shardsText({ shards: ['trunk', 'expert-0', 'expert-2'] }), 'expert-0, 2')
  t.is(shardsText({ shards: ['shard-0'] }), '')
})

test("a stage that serves two peers shows the run's step, and its updates apart", t => {
  const { state, curves } = shown(host('a', 'stage-0', 260), host('b', 'stage-0', 249), host('c', 'stage-1', 509))
  t.like(state, { totals: { step: 260 }, peers: [{ step: 260 }, { step: 249 }, { step: 260, updates: 509 }] })
  t.is(curves.steps.at(-1), 260)
  t.is(shown(host('c', 'stage-1', 509)).state.totals.step, 400)
  t.is(shown(host('a', 'stage-0', 260), host('c', 'stage-1', 30, BEGIN)).state.peers[1]!.step, 30, 'lost')
})

test('a time axis leaves out the wait before the first step', t => {
  const { curves } = shown(host('a', 'stage-0'))
  t.is(positionsOf(curves, 'time')[0], NOW - curves.bucketMs)
})
