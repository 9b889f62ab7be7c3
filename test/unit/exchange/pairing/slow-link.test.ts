import test from 'ava'
import { pairwiseGossip } from '../../../../src/exchange/averaging/pairwise-gossip.ts'
import { deriveTransport } from '../../../../src/network/derived-transport.ts'
import type { Channel } from '../../../../src/network/transport.ts'
import { averagingSwarm } from '../../../support/averaging-pair.ts'
import { deriveChannel } from '../../../support/derive-channel.ts'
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
