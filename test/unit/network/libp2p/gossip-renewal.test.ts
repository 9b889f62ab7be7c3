import type { Connection } from '@libp2p/interface'
import { multiaddr } from '@multiformats/multiaddr'
import test, { type ExecutionContext } from 'ava'
import { pEvent } from 'p-event'
import { isPlainTcp, isRelayed } from '../../../../src/network/libp2p/addresses.ts'
import { gossipDirectly, renewGossip } from '../../../../src/network/libp2p/gossip-renewal.ts'
import { temporaryIdentity } from '../../../../src/network/libp2p/identity.ts'
import { createNode, type NodeInit } from '../../../../src/network/libp2p/node.ts'
import { until } from '../../../support/until.ts'

async function startNode(t: ExecutionContext, init: Partial<NodeInit> = {}) {
  const listen = [multiaddr('/ip4/127.0.0.1/tcp/0')]
  const node = await createNode({
    privateKey: await temporaryIdentity(),
    listen,
    announce: [],
    mdns: false,
    relayClient: false,
    relayServer: undefined,
    ...init,
  })
  t.teardown(() => node.stop())
  const stopping = new AbortController()
  t.teardown(() => stopping.abort())
  renewGossip(node, stopping.signal)
  gossipDirectly(node, stopping.signal)
  await node.start()
  node.services.pubsub.subscribe('news')
  return node
}

test('Two peers go on gossiping when the first of their connections ends', async t => {
  const nodes = await Promise.all([startNode(t), startNode(t)])
  const [one, other] = nodes
  const connect = async () => {
    const identified = nodes.map(node => pEvent(node, 'peer:identify'))
    const connection = await one.dial(other.getMultiaddrs(), { force: true })
    await Promise.all(identified)
    return connection
  }
  const first = await connect()
  await until(async () => nodes.every(({ services }) => services.pubsub.getSubscribers('news').length === 1))
  await connect()
  await first.close()
  await until(async () => other.getConnections().length === 1)
  let missing = 2
  for (const { services } of nodes) services.pubsub.addEventListener('message', () => missing--, { once: true })
  await until(async () => {
    for (const { services } of nodes) await services.pubsub.publish('news', new Uint8Array(1))
    return missing === 0
  })
  t.pass()
})

test('Gossip moves from a relay to a direct connection, and back when that dies', async t => {
  const relay = await startNode(t, { relayServer: {} })
  const [one, other] = await Promise.all([startNode(t), startNode(t, { relayClient: true })])
  await other.dial(relay.getMultiaddrs())
  await until(async () => other.getMultiaddrs().some(isRelayed))
  const gossipOn = ({ streams }: Connection): number =>
    streams.filter(({ protocol }) => protocol.startsWith('/meshsub/')).length
  const relayed = await one.dial(other.getMultiaddrs().filter(isRelayed))
  const hears = (node: typeof one, from: typeof one): boolean =>
    node.services.pubsub.getSubscribers('news').some(peer => peer.equals(from.peerId))
  await until(async () => hears(one, other) && hears(other, one))
  const direct = await one.dial(other.getMultiaddrs().filter(isPlainTcp))
  await until(async () => gossipOn(direct) === 2 && gossipOn(relayed) === 0)
  direct.abort(new Error('The path has died'))
  await until(async () => gossipOn(relayed) === 2 && hears(one, other) && hears(other, one))
  t.deepEqual(
    one.getConnections(other.peerId).map(({ id }) => id),
    [relayed.id],
  )
})

test('A peer whose gossipsub has dropped a connected peer learns its subscriptions again', async t => {
  const [one, other] = await Promise.all([startNode(t), startNode(t)])
  await one.dial(other.getMultiaddrs())
  const subscribers = (): number =>
    [one, other].flatMap(({ services }) => services.pubsub.getSubscribers('news')).length
  await until(async () => subscribers() === 2)
  // As it does when a replaced stream fails, on a path whose death it has noticed last.
  const pubsub = one.services.pubsub as unknown as { removePeer(peer: unknown): void }
  pubsub.removePeer(other.peerId)
  t.is(subscribers(), 1)
  await until(async () => subscribers() === 2)
})
