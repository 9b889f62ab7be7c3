// The production membership code without a model. An exchange is an empty stream to a random member, reported in the next status.
import { collectGarbage } from '../../../src/core/machine/collect-garbage.ts'
import { random } from '../../../src/core/math/random.ts'
import { VirtualTime } from '../../../src/core/time/virtual-time.ts'
import { deriveTransport } from '../../../src/network/derived-transport.ts'
import { Membership } from '../../../src/network/membership/membership.ts'
import { createLinks } from '../../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../../src/network/simulation/simulated-network.ts'
import { type Cost, EXCHANGE_EVERY, type Setup } from './setup.ts'

/** Around each copy of a status: author 40, sequence number 10, topic 53, signature 66, key 38, protobuf 8, yamux 12, Noise 18. */
const ENVELOPE_BYTES = 245

/** What discovery looks for on a real network. */
const NEIGHBOURS = 8

export async function measure({ peers, scope, interval, seconds }: Setup): Promise<Cost[]> {
  const grows = interval === 1 && scope === 'swarm'
  const time = new VirtualTime()
  const draw = random('scale')
  const ids = Array.from({ length: peers }, (_, i) => `12D3KooW${String(i).padStart(44, '0')}`)
  const links = createLinks({ kind: 'uniform', latency: 20 }, ids, draw)
  const network = simulatedNetwork(
    { time, random: draw, links },
    { neighbours: NEIGHBOURS, floodPublish: true, envelopeBytes: ENVELOPE_BYTES },
  )
  const over = new AbortController()
  const { signal } = over
  const heapBefore = heap()
  const members = ids.map(id => {
    const transport = deriveTransport(network.transport(id), {
      addresses: () => [`/ip4/192.0.2.1/tcp/40001/p2p/${id}`],
    })
    const membership = new Membership(
      { transport, clock: time, random: draw.fork(id) },
      { run: 'scale', heartbeatMs: 1000 * interval, scope, grows },
    )
    const progress = { step: 100, tokens: 6400, loss: 3 + draw.next(), tokensPerSecond: 63 + draw.next() }
    membership.update({ name: 'peer', state: 'training', shards: ['model'], backend: 'onnx-cpu', ...progress })
    return { id, transport, membership }
  })

  async function exchange({ transport, membership }: (typeof members)[number]): Promise<void> {
    for (let ms = 1000 * EXCHANGE_EVERY * draw.next(); ; ms = 1000 * EXCHANGE_EVERY) {
      await time.sleep(ms, signal)
      const hosts = membership.hosts('model')
      if (hosts.length === 0) continue
      const partner = hosts[draw.integer(hosts.length)]!
      await (await transport.open(partner, '/exchange', signal)).close()
      const sizes = { ms: 40 + draw.next(), distance: draw.next(), staleness: 0, bytesSent: 8000, bytesReceived: 8000 }
      membership.reportExchange({
        id: '0123456789abcdef',
        path: 'direct',
        partner,
        shard: 'model',
        outcome: 'ok',
        ...sizes,
      })
    }
  }

  const bytes = (id: string, way: 'sent' | 'received') =>
    network.traffic(id).published[way] + network.traffic(id).streams[way]

  async function main(): Promise<Cost[]> {
    for (const { transport } of members) {
      await transport.handle('/exchange', async () => {})
      await transport.start()
    }
    await time.sleep(1000)
    await Promise.all(members.map(({ membership }) => membership.start(signal)))
    for (const member of members)
      exchange(member).catch(error => {
        if (!signal.aborted) throw error
      })
    await time.sleep(grows ? 250 * peers : 1750 * interval) // peers answer newcomers with an early heartbeat
    const before = ids.map(id => ({ sent: bytes(id, 'sent'), received: bytes(id, 'received') }))
    await time.sleep(1000 * seconds)
    const megabytes = (heap() - heapBefore) / peers / 1e6
    return members.map(({ id, transport, membership }, i) => ({
      'members known': membership.peers().length,
      connections: transport.connected().length,
      'control sent, kB/s': (bytes(id, 'sent') - before[i]!.sent) / seconds / 1000,
      'control received, kB/s': (bytes(id, 'received') - before[i]!.received) / seconds / 1000,
      'mean share of the heap, MB': megabytes,
    }))
  }
  return await time.run(main().finally(() => over.abort()))
}

function heap(): number {
  collectGarbage()
  return process.memoryUsage().heapUsed
}
