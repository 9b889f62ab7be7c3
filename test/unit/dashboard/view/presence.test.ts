import test from 'ava'
import type { MembershipEvent, Recorded } from '../../../../src/core/events/telemetry.ts'
import { emptySwarm, observe } from '../../../../src/dashboard/timeline/swarm-record.ts'
import { type PresenceAt, presenceAt } from '../../../../src/dashboard/view/presence.ts'
import { stepEvent } from '../../run/records/events.ts'

const BEGIN = 1_700_000_000_000
const by = 'peer-a'

/** Whether peer-a is there at some second, and since when it is not. */
function presence(events: readonly Recorded[], second: number): PresenceAt {
  const swarm = emptySwarm()
  for (const event of events) observe(swarm, event)
  const { presence, since } = presenceAt(swarm, swarm.peers.get(by)!, BEGIN + 1000 * second, 5000)
  return { presence, since: since === null ? null : (since - BEGIN) / 1000 }
}

const live = { presence: 'live', since: null }
const at = (second: number, by: string) => ({ time: BEGIN + 1000 * second, by })
const training = (peer = by): Recorded => ({ type: 'state', state: 'training', ...at(0, peer) })
const stopped = (second: number, peer = by): Recorded => ({ type: 'state', state: 'stopped', ...at(second, peer) })
const sighted = (second: number, change: MembershipEvent['change'], witness = 'peer-b'): Recorded => ({
  ...{ type: 'membership', change, peer: by, live: 1 },
  ...at(second, witness),
})
const published = (second: number, witness = 'peer-b'): Recorded => ({
  ...{ type: 'status', peer: by, state: 'training', step: 9, tokens: 9, loss: 2, staleness: 0, tokensPerSecond: 1 },
  ...{ backend: 'cpu', ...at(second, witness) },
})

test('a killed peer is lost once its records end or all others lose it, and stays lost', t => {
  const events = [training(), stepEvent(at(1, by))]
  t.deepEqual(presence(events, 12), live)
  t.deepEqual(presence(events, 14), { presence: 'lost', since: 1 })
  t.deepEqual(presence(events, 1e6), { presence: 'lost', since: 1 })
  t.deepEqual(presence([...events, sighted(4, 'lost')], 5), { presence: 'lost', since: 1 })
  t.deepEqual(presence([...events, training('peer-b'), sighted(4, 'lost'), stopped(5, 'peer-b')], 6), {
    ...{ presence: 'lost', since: 1 },
  })
  t.deepEqual(presence([...events, sighted(3, 'joined', 'peer-c'), sighted(4, 'lost')], 5), live)
  t.deepEqual(presence([...events, sighted(4, 'lost'), stepEvent({ ...at(6, by), step: 2 })], 7), live)
})

test('a peer that announced its leave has left at once, until it returns', t => {
  const events = [training(), stepEvent(at(1, by)), stopped(2)]
  t.deepEqual(presence(events, 3), { presence: 'left', since: 2 })
  t.deepEqual(presence([...events, { ...training(), ...at(9, by) }], 9), live)
  t.deepEqual(presence([training(), sighted(2, 'left')], 3), { presence: 'left', since: 2 })
  // A peer that was frozen meanwhile learns of it late.
  const frozen = [published(4, 'peer-c'), sighted(5, 'lost', 'peer-c')]
  t.deepEqual(presence([...events, sighted(2, 'left'), ...frozen], 6), { presence: 'left', since: 2 })
  t.is(presence([training('peer-b'), training('peer-c'), sighted(2, 'left'), ...frozen], 6).presence, 'left')
})

test("a peer that only another one's records name is what that one sees, however long it is silent", t => {
  const steps = (until: number) =>
    Array.from({ length: until }, (_, s) => stepEvent({ ...at(s, 'peer-b'), step: s + 1 }))
  const seen = [training('peer-b'), sighted(1, 'joined'), ...steps(600)]
  t.deepEqual(presence(seen, 600), live)
  t.deepEqual(presence([...seen, sighted(600, 'lost')], 601), { presence: 'lost', since: 600 })
  t.deepEqual(presence([...seen, sighted(600, 'lost'), stopped(700, 'peer-b')], 9999), { presence: 'lost', since: 600 })
  // Nobody looks any longer: that is no loss.
  t.deepEqual(presence([...seen, published(599), stopped(600, 'peer-b')], 9999), { presence: 'left', since: 599 })
})

test('reports of several peers add up to the same in whatever order they are read', t => {
  const reports = [
    sighted(1, 'lost'),
    sighted(2, 'joined', 'peer-c'),
    sighted(3, 'lost', 'peer-d'),
    published(4, 'peer-e'),
  ]
  for (const order of [reports, reports.toReversed()]) {
    t.deepEqual(presence([training(), ...order], 5), live)
    t.deepEqual(presence(order, 5), live)
  }
})
