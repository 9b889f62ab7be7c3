import test, { type ExecutionContext } from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { Membership } from '../../../../src/network/membership/membership.ts'
import { MAX_REPORTED_EXCHANGES, type Status } from '../../../../src/network/membership/status.ts'
import { StatusObserver } from '../../../../src/network/membership/status-observer.ts'
import { memoryNetwork } from '../../../../src/network/memory.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

const signal = new AbortController().signal

/** Two peers of a run, and an observer connected to the first. */
async function observed(t: ExecutionContext) {
  const network = memoryNetwork()
  const clock = virtualClock()
  const peers = await Promise.all(
    ['a', 'b'].map(async id => {
      const transport = network.transport(id)
      await transport.start()
      return {
        transport,
        member: new Membership({ transport, clock, random: random(id) }, { run: 'run', heartbeatMs: 1000 }),
      }
    }),
  )
  const [a, b] = peers as [(typeof peers)[0], (typeof peers)[0]]
  await b.transport.dial('/memory/a', signal)
  const transport = network.transport('observer')
  await transport.start()
  await transport.dial('/memory/a', signal)
  const received: [peer: string, status: Status][] = []
  const observer = new StatusObserver(
    { transport, clock },
    { run: 'run', onStatus: (peer, status) => received.push([peer, status]) },
  )
  await observer.start(signal)
  for (const { member } of peers) {
    await member.start(signal)
    member.update({ state: 'training', shards: ['shard-0'] })
  }
  await clock.advance(3000)
  t.teardown(() => Promise.all(peers.map(({ member }) => member.stop(signal))))
  return { clock, a, b, received, observer, transport }
}

test('an observer receives the status of every peer through any connection, and is no member', async t => {
  const { a, b, received } = await observed(t)
  t.deepEqual(new Set(received.map(([peer]) => peer)), new Set(['a', 'b']))
  t.deepEqual(
    a.member.peers().map(({ peer }) => peer),
    ['b'],
  )
  t.deepEqual(b.member.hosts('shard-0'), ['a'])
})

test('a status reports the newest exchanges since the last one, once, whatever their figures', async t => {
  const { clock, a, received } = await observed(t)
  received.length = 0
  const report = { partner: 'b', shard: 'shard-0', outcome: 'ok', ms: 5, staleness: 2, bytesSent: 10, bytesReceived: 9 }
  for (let i = 0; i < MAX_REPORTED_EXCHANGES + 2; i++)
    a.member.reportExchange({ ...report, id: `${i}`, distance: Number.NaN })
  await clock.advance(5000)
  const exchanges = received.flatMap(([peer, status]) => (peer === 'a' ? (status.exchanges ?? []) : []))
  t.deepEqual(
    exchanges.map(({ id }) => id),
    Array.from({ length: MAX_REPORTED_EXCHANGES }, (_, i) => `${i + 2}`),
  )
  t.like(exchanges[0], { ...report, distance: null })
  t.true(exchanges.every(({ ago }) => ago >= 0 && ago <= 1100))
})

test('invalid statuses are dropped and counted, and a stopped observer receives nothing', async t => {
  const { clock, received, observer, a } = await observed(t)
  await a.transport.publish('murmuration/run/status', new TextEncoder().encode('{'))
  await clock.advance(10)
  t.deepEqual(observer.dropped(), { 'not-json': 1 })
  observer.stop()
  received.length = 0
  await clock.advance(5000)
  t.is(received.length, 0)
})
