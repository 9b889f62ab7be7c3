import type { CircuitRelayService } from '@libp2p/circuit-relay-v2'
import { multiaddr } from '@multiformats/multiaddr'
import test, { type ExecutionContext } from 'ava'
import { temporaryIdentity } from '../../../../src/network/libp2p/identity.ts'
import { createNode, type MurmurNode, type NodeInit } from '../../../../src/network/libp2p/node.ts'
import { until } from '../../../support/until.ts'

// Own process: these tests set the clock.

const HOUR_MS = 3600_000
const { now } = Date

function setClock(t: ExecutionContext, offset: number): void {
  Date.now = () => now() + offset
  t.teardown(() => Object.assign(Date, { now }))
}

async function startNode(t: ExecutionContext, init: Partial<NodeInit> = {}): Promise<MurmurNode> {
  const own = { privateKey: await temporaryIdentity(), listen: [multiaddr('/ip4/127.0.0.1/tcp/0')], announce: [] }
  const node = await createNode({ ...own, mdns: false, relayClient: false, relayServer: undefined, ...init })
  t.teardown(() => node.stop())
  await node.start()
  return node
}

const identified = (node: MurmurNode) =>
  new Promise(resolve => node.addEventListener('peer:identify', resolve, { once: true }))

test.serial('pings have the same deadline after the clock was set back by an hour', async t => {
  const { timeout } = Reflect.get(await startNode(t), 'components').connectionMonitor
  const ping = (): number => {
    const signal = timeout.getTimeoutSignal()
    timeout.cleanUp(signal)
    return signal.timeout
  }
  ping()
  setClock(t, -HOUR_MS)
  t.deepEqual([ping(), ping(), ping()], [30_000, 30_000, 30_000])
})

test.serial('a peer that returns with an earlier date is known by its new address, also after years', async t => {
  const privateKey = await temporaryIdentity()
  const [node, first] = [await startNode(t), await startNode(t, { privateKey })]
  await Promise.all([identified(node), first.dial(node.getMultiaddrs())])
  await first.stop()
  setClock(t, -HOUR_MS)
  const second = await startNode(t, { privateKey })
  await Promise.all([identified(node), second.dial(node.getMultiaddrs())])
  setClock(t, 50 * 365 * 24 * HOUR_MS)
  const { addresses } = await node.peerStore.get(second.peerId)
  const ports = (all: readonly unknown[]) => all.map(each => String(each).split('/')[4])
  t.deepEqual(ports(addresses.map(each => each.multiaddr)), ports(second.getMultiaddrs()))
})

test.serial('a relay whose clock is a day behind grants a reservation, which lasts while its client stays', async t => {
  const twoHours = new AbortController()
  const { timeout } = AbortSignal
  t.teardown(() => Object.assign(AbortSignal, { timeout }))
  AbortSignal.timeout = ms => (ms === 2 * HOUR_MS ? twoHours.signal : timeout.call(AbortSignal, ms))
  const relay = await startNode(t, { relayServer: {} })
  const client = await startNode(t, { listen: [], relayClient: true })
  // The client reads `new Date()`, which this leaves as it is.
  setClock(t, -24 * HOUR_MS)
  await client.dial(relay.getMultiaddrs())
  await until(async () => client.getMultiaddrs().length > 0)
  const server = relay.services.relay as CircuitRelayService
  Reflect.get(server, 'reservationStore').reserve(client.peerId, relay.getMultiaddrs()[0])
  twoHours.abort()
  t.is(server.reservations.size, 1)
})

test.serial('gossipsub forgets messages and pruned peers in time after the clock was set back', async t => {
  const [node, other] = [await startNode(t), await startNode(t)]
  const { pubsub } = node.services
  const heartbeat = () =>
    new Promise(resolve => pubsub.addEventListener('gossipsub:heartbeat', resolve, { once: true }))
  for (const each of [node, other]) each.services.pubsub.subscribe('news')
  await node.dial(other.getMultiaddrs())
  await until(async () => other.services.pubsub.getSubscribers('news').length > 0)
  await other.services.pubsub.publish('news', new Uint8Array(1))
  const [seenCache, score, backoff] = ['seenCache', 'score', 'backoff'].map(name => Reflect.get(pubsub, name))
  const remembered = () => [seenCache.size, score.deliveryRecords.records.size, backoff.size]
  await until(async () => seenCache.size > 0)
  Reflect.get(pubsub, 'addBackoff').call(pubsub, String(other.peerId), 'news')
  await heartbeat()
  t.deepEqual(remembered(), [1, 1, 1])
  setClock(t, -24 * HOUR_MS)
  await heartbeat()
  setClock(t, -23 * HOUR_MS)
  await heartbeat()
  score.deliveryRecords.gc()
  t.deepEqual(remembered(), [0, 0, 0])
})
