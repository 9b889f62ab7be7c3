import test from 'ava'
import type { TelemetryEvent } from '../../../../src/core/events/telemetry.ts'
import { random } from '../../../../src/core/math/random.ts'
import { Membership, type MembershipInit, statusTopic } from '../../../../src/network/membership/membership.ts'
import { encodeStatus } from '../../../../src/network/membership/status.ts'
import { memoryNetwork } from '../../../../src/network/memory.ts'
import { claim } from '../../../support/liar.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

const { signal } = new AbortController()

/** Peers on one network, and liars that are connected to the first of them. */
function swarm() {
  const network = memoryNetwork()
  const clock = virtualClock()
  const events: TelemetryEvent[] = []
  const read: string[] = []
  const connect = async (id: string) => {
    const transport = network.transport(id)
    await transport.start()
    if (id !== 'a') await transport.dial('/memory/a', signal)
    return transport
  }
  return {
    clock,
    events,
    read,
    async honest(id: string, init: Partial<MembershipInit> = {}) {
      const telemetry = { record: (event: TelemetryEvent) => void events.push(event) }
      const onStatus = (peer: string) => void read.push(peer)
      const components = { transport: await connect(id), clock, random: random(id), telemetry, onStatus }
      const membership = new Membership(components, { run: 'run', heartbeatMs: 1000, timeoutMs: 5000, ...init })
      membership.update({ state: 'training', shards: ['shard-0'] })
      await membership.start(signal)
      return membership
    },
    async liar(id: string) {
      const transport = await connect(id)
      let sequence = 0
      return () => transport.publish(statusTopic('run'), encodeStatus(claim({ sequence: ++sequence })))
    },
  }
}

test('of a peer that publishes without end few statuses are read', async t => {
  const { honest, liar, clock, read } = swarm()
  const a = await honest('a')
  const publish = await liar('liar')
  for (let i = 0; i < 1000; i++) await publish()
  await clock.advance(10)
  t.true(read.length > 0 && read.length <= 40, `${read.length} statuses`)
  t.true(a.dropped()['too-many']! >= 960)
})

test('a peer that does not answer is no partner, and nobody waits for it', async t => {
  const { honest, liar, clock } = swarm()
  const a = await honest('a')
  await honest('b')
  const publish = await liar('liar')
  await publish()
  await clock.advance(1500)
  t.deepEqual(a.hosts('shard-0'), ['b'])
  t.deepEqual(
    a.peers().map(({ peer }) => peer),
    ['b'],
  )
})

test('hundreds of identities neither flood the log nor keep a newcomer out', async t => {
  const { honest, liar, clock, events } = swarm()
  const a = await honest('a', { maxPeers: 16 })
  const claims = await Promise.all(Array.from({ length: 120 }, (_, i) => liar(`liar-${i}`)))
  for (let second = 0; second < 70; second++) {
    for (const publish of claims) await publish()
    if (second === 20) await honest('newcomer')
    await clock.advance(1000)
  }
  t.true(a.hosts('shard-0').includes('newcomer'))
  const lines = events.filter(({ type }) => type === 'membership' || type === 'warning')
  t.true(lines.length < 300, `${lines.length} lines in 70 seconds`)
  t.true(lines.some(event => event.type === 'warning' && event.reason === 'many-changes'))
})
