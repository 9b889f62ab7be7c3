import test from 'ava'
import { whole } from '../../../../src/browser/format.ts'
import type { FeedEntry } from '../../../../src/dashboard/api/feed.ts'
import type { SourceInfo } from '../../../../src/dashboard/api/run.ts'
import { attentionOf } from '../../../../src/dashboard/page/attention.ts'
import { pictureOf, summaryOf } from '../../../../src/dashboard/page/picture-of.ts'
import { applyDelta, applyState, emptyModel, withEntries } from '../../../../src/dashboard/page/swarm-model.ts'
import { edgeId } from '../../../../src/dashboard/timeline/edge-record.ts'
import { syntheticSwarm } from '../../../support/synthetic-swarm.ts'

const FROM = 1_000_000
const swarm = syntheticSwarm({
  peers: 5,
  mode: 'replay',
  from: FROM,
  reach: 2,
  exchangesPerSecond: 10,
  lostAt: { 1: FROM + 2000 },
  leftAt: { 2: FROM + 3000 },
})

function delta(since: number, time: number, forgotten: readonly string[] = []) {
  const { health, peers, edges, totals, alerts } = swarm.state(time)
  const exchanges = swarm.exchanges(since, time)
  return { time, health, peers, edges, forgotten, exchanges, exchangesOmitted: 0, entries: [], totals, alerts }
}

const nothing = () => false

const entry = (id: string, time: number): FeedEntry => ({ id, time, peer: 'p', kind: 'state', text: id, level: 'info' })

test('a moment is the same whether followed step by step or sought', t => {
  let followed = applyState(emptyModel, swarm.state(FROM))
  for (let at = FROM; at < FROM + 4000; at += 250) followed = applyDelta(followed, delta(at, at + 250))
  const sought = applyState(emptyModel, swarm.state(FROM + 4000))
  t.deepEqual(followed, sought)
})

test('peers that left and their connections are not drawn, lost peers are', t => {
  const model = applyState(emptyModel, swarm.state(FROM + 4000))
  const picture = pictureOf(model, attentionOf(model, nothing), 'loss')
  t.deepEqual(
    picture.peers.map(({ name, status }) => `${name} ${status}`),
    ['peer-1 live', 'peer-2 lost', 'peer-4 live', 'peer-5 live'],
  )
  const drawn = new Set(picture.peers.map(({ id }) => id))
  t.true(picture.connections.every(({ a, b }) => drawn.has(a) && drawn.has(b)))
  t.true(picture.connections.length > 0)
})

test('the graph says whose edges it has, if the records can lack some', t => {
  const noteWith = (recorded: number, kind: SourceInfo['kind'] = 'events') => {
    const state = swarm.state(FROM)
    const peers = state.peers.map((peer, i) => ({ ...peer, known: i < recorded ? 'events' : 'status' }) as const)
    const sources = [{ kind, name: 'a', state: 'ended', problem: null, damaged: 0 }] as const
    const model = { ...applyState(emptyModel, { ...state, peers }), run: { ...swarm.run(FROM), sources } }
    return pictureOf(model, attentionOf(model, nothing), 'loss').notes?.[0]
  }
  t.is(noteWith(1), 'These records have only the edges of peer-1.')
  t.is(noteWith(3), 'These records have only the edges of 3 of the 5 peers.')
  t.is(noteWith(4), undefined)
  t.is(noteWith(1, 'local'), undefined, 'heartbeats report the edges of the others')
})

test('an acknowledged loss is no problem any more, another one is', t => {
  const model = applyState(emptyModel, swarm.state(FROM + 4000))
  const open = attentionOf(model, nothing)
  t.deepEqual(open.health, swarm.state(FROM + 4000).health, 'without acknowledging anything: the verdict of the server')
  t.is(open.health.level, 'warning')
  const acknowledged = attentionOf(model, id => id === open.alerts[0]!.id)
  t.is(acknowledged.health.sentence, 'No new problems')
  t.is(acknowledged.acknowledged.length, 1)
  const drawn = pictureOf(model, acknowledged, 'state').peers.map(({ name }) => name)
  t.deepEqual(drawn, ['peer-1', 'peer-4', 'peer-5'])
})

test('once no peer is live, all are drawn: the run is over', t => {
  const ends = { leftAt: { 0: FROM, 1: FROM }, lostAt: { 2: FROM } }
  const over = syntheticSwarm({ peers: 3, mode: 'replay', from: FROM, reach: 1, exchangesPerSecond: 1, ...ends })
  const model = applyState(emptyModel, over.state(FROM + 1000))
  const picture = pictureOf(model, attentionOf(model, nothing), 'state')
  t.deepEqual(
    picture.peers.map(({ status }) => status),
    ['left', 'left', 'lost'],
  )
})

test('of too many connections the latest are drawn, and the text gives the total', t => {
  const many = syntheticSwarm({ peers: 700, mode: 'live', from: FROM, reach: 3, exchangesPerSecond: 10 }).state(FROM)
  const model = applyState(emptyModel, many)
  const picture = pictureOf(model, attentionOf(model, nothing), 'loss')
  t.is(picture.connections.length, 2000)
  t.is(picture.omitted, model.edges.size - 2000)
  const drawn = Math.min(...picture.connections.map(({ key }) => model.edges.get(key)!.lastAt))
  t.is([...model.edges.values()].filter(({ lastAt }) => lastAt > drawn).length, 1999)
  t.true(summaryOf(model, picture).includes(`${whole(model.edges.size)} connections`))
})

test('a dropped peer takes its connections along', t => {
  const model = applyState(emptyModel, swarm.state(FROM))
  const [gone] = model.peers.keys()
  const after = applyDelta(model, { ...delta(FROM, FROM), peers: [], edges: [], forgotten: [gone!] })
  t.false(after.peers.has(gone!))
  t.false([...after.edges.values()].some(({ a, b }) => a === gone || b === gone))
  t.true(after.edges.size < model.edges.size)
})

test('a pair that the server dropped is dropped from the page', t => {
  const followed = syntheticSwarm({ peers: 5, mode: 'live', from: FROM, reach: 2, exchangesPerSecond: 10 }).state(FROM)
  const { a, b } = followed.edges[0]!
  const model = applyState(emptyModel, followed)
  const after = applyDelta(model, { ...delta(FROM, FROM), peers: [], edges: [], forgotten: [edgeId(a, b)] })
  t.is(after.edges.size, model.edges.size - 1)
  t.is(after.peers.size, model.peers.size)
})

test('the feed holds each entry once, the newest first, up to its limit', t => {
  const feed = withEntries([entry('a', 1), entry('p:9', 3)], [entry('b', 2), entry('p:10', 3), entry('a', 1)])
  t.deepEqual(
    feed.map(({ id }) => id),
    ['p:10', 'p:9', 'b', 'a'],
  )
  const full = withEntries(
    feed,
    Array.from({ length: 1000 }, (_, i) => entry(`n${i}`, 10 + i)),
  )
  t.is(full.length, 200)
  t.is(full[0]!.id, 'n999')
})
