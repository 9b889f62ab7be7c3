import test from 'ava'
import { pairwiseGossip } from '../../../../src/exchange/algorithms/pairwise-gossip.ts'
import { deriveTransport } from '../../../../src/network/derived-transport.ts'
import type { Channel } from '../../../../src/network/transport.ts'
import { averagingSwarm } from '../../../support/averaging-pair.ts'
import { deriveChannel } from '../../../support/derive-channel.ts'
import { faultyTransport } from '../../../support/faulty-transport.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

const factory = pairwiseGossip({ codec: 'float32', every: 1 })

test('an exchange outlasts its timeout while values keep moving at 256 kb/s', async t => {
  const clock = virtualClock()
  async function* slowly(chunks: Parameters<Channel['sendBulk']>[0]): AsyncGenerator<Uint8Array> {
    for await (const chunk of chunks) {
      yield chunk
      await clock.sleep(chunk.length / 32)
    }
  }
  const slow = (channel: Channel) =>
    deriveChannel(channel, { sendBulk: (chunks, signal) => channel.sendBulk(slowly(chunks), signal) })
  const { peers, stop } = await averagingSwarm({
    ...{ peers: 2, groups: [500_000], factory, clock },
    wrap: transport =>
      deriveTransport(transport, {
        open: async (...args) => slow(await transport.open(...args)),
        handle: (protocol, handler) => transport.handle(protocol, (channel, signal) => handler(slow(channel), signal)),
      }),
  })
  t.teardown(stop)
  const outcome = peers[0]!.averager.exchange('shard-0')
  await clock.advance(200_000)
  t.is(await outcome, 'ok')
})

test('a joiner that answers before its first step reports a staleness of 0', async t => {
  const { peers, stop } = await averagingSwarm({ peers: 2, factory })
  peers[1]!.host.step = 726
  t.is(await peers[0]!.averager.exchange('shard-0'), 'ok')
  await stop()
  t.like(
    peers[1]!.events.find(({ type }) => type === 'exchange'),
    { role: 'responder', staleness: 0 },
  )
})

test('a partner that dies at the commit does not keep the others waiting for a long timeout', async t => {
  const clock = virtualClock()
  const swarm = await averagingSwarm({
    ...{ peers: 3, known: 2, factory: pairwiseGossip({ every: 1, timeout: 600 }), clock },
    wrap: (transport, peer) =>
      faultyTransport(transport, ({ stream, operation }) => {
        const awaitsDecision = peer === 0 && stream === 0 && operation === 5
        if (awaitsDecision) swarm.lose('peer-001')
        return awaitsDecision
      }),
  })
  t.teardown(swarm.stop)
  void swarm.peers[0]!.averager.exchange('shard-0')
  await clock.advance(10_000)
  t.like(swarm.peers[0]!.events[0], { type: 'exchange', role: 'initiator', partner: 'peer-001' })
  swarm.introduce()
  const outcome = swarm.peers[2]!.averager.exchange('shard-0')
  await clock.advance(1000)
  t.is(await outcome, 'ok')
})
