import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import type { Connection } from '@libp2p/interface'
import { multiaddr } from '@multiformats/multiaddr'
import test, { type ExecutionContext } from 'ava'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { isRelayed } from '../../../../src/network/libp2p/addresses.ts'
import { retryIdentify } from '../../../../src/network/libp2p/identify-retry.ts'
import { temporaryIdentity } from '../../../../src/network/libp2p/identity.ts'
import { createNode, type MurmurNode, type NodeInit } from '../../../../src/network/libp2p/node.ts'
import { libp2pTransport } from '../../../../src/network/libp2p/transport.ts'
import type { Transport } from '../../../../src/network/transport.ts'
import { until } from '../../../support/until.ts'

// Own process: these tests wait for seconds, and do so side by side.

const LOOPBACK = '/ip4/127.0.0.1/tcp/0'

/** A second after it starts, a node pushes its identity, which would mend what these tests break. */
const PUSHED_MS = 2000

async function startNode(t: ExecutionContext, init: Partial<NodeInit> = {}): Promise<MurmurNode> {
  const own = { privateKey: await temporaryIdentity(), listen: [multiaddr(LOOPBACK)], announce: [] }
  const node = await createNode({ ...own, mdns: false, relayClient: false, relayServer: undefined, ...init })
  const stopping = new AbortController()
  t.teardown(() => node.stop())
  t.teardown(() => stopping.abort())
  await node.start()
  retryIdentify(node, init.relayClient ?? false, stopping.signal)
  node.services.pubsub.subscribe('news')
  await systemClock.sleep(PUSHED_MS)
  return node
}

const hears = (node: MurmurNode, other: MurmurNode): boolean =>
  node.services.pubsub.getSubscribers('news').some(peer => peer.equals(other.peerId))

/** Changes how the node opens streams on its connections. */
function interceptStreams(node: MurmurNode, before: (protocols: string, on: Connection) => Promise<void> | void): void {
  const patched = new WeakSet<Connection>()
  const { events } = Reflect.get(node, 'components') as { events: EventTarget }
  const dispatch = events.dispatchEvent.bind(events)
  events.dispatchEvent = event => {
    const connection = (event as CustomEvent<Connection>).detail
    if (event.type === 'connection:open' && !patched.has(connection)) {
      patched.add(connection)
      const open = connection.newStream.bind(connection)
      connection.newStream = async (protocols, options) => {
        await before(String(protocols), connection)
        return await open(protocols, options)
      }
    }
    return dispatch(event)
  }
}

/** @returns whether the first stream of the protocol has been made to fail */
function failOnce(node: MurmurNode, protocol: string): () => boolean {
  let hasFailed = false
  interceptStreams(node, protocols => {
    if (hasFailed || !protocols.includes(protocol)) return
    hasFailed = true
    throw new Error('Timed out')
  })
  return () => hasFailed
}

test('peers gossip again after a connection that came back has stalled for eight seconds', async t => {
  const start = async (): Promise<Transport> => {
    const transport = await libp2pTransport({ listen: [LOOPBACK], neighbours: 0 })
    t.teardown(() => transport.stop())
    await transport.start()
    return transport
  }
  const [near, far] = [await start(), await start()]
  await systemClock.sleep(PUSHED_MS)
  const port = far.addresses()[0]!.split('/')[4]!
  let pair: Socket[] = []
  const proxy = createServer(client => {
    const server = connect(Number(port), '127.0.0.1')
    pair = [client, server]
    for (const each of pair) each.setNoDelay().on('error', () => {}) // the test breaks them
    client.pipe(server).pipe(client)
  }).listen(0, '127.0.0.1')
  t.teardown(() => void proxy.close())
  await once(proxy, 'listening')
  const address = `/ip4/127.0.0.1/tcp/${(proxy.address() as AddressInfo).port}/p2p/${far.id}`
  const heard = new Set<string>()
  for (const each of [near, far]) {
    await each.subscribe('news', from => {
      heard.add(from)
      return 'accept'
    })
  }
  const gossip = (): Promise<void> =>
    until(async () => {
      for (const each of [near, far]) await each.publish('news', new Uint8Array(1))
      await systemClock.sleep(100)
      return heard.size === 2
    })
  const { signal } = new AbortController()
  await near.dial(address, signal)
  await gossip()
  for (const each of pair) each.destroy()
  await until(async () => near.connected().length + far.connected().length === 0)
  heard.clear()
  // By the time that the listener has the connection, the handshake is over.
  far.watch(({ connected }) => connected && pair.map(each => each.cork()))
  await near.dial(address, signal)
  await systemClock.sleep(8000)
  t.is(heard.size, 0)
  for (const each of pair) each.uncork()
  await gossip()
  t.deepEqual([near.connected(), far.connected()], [[far.id], [near.id]])
})

test('a connection is identified again if that failed on both sides', async t => {
  const [one, other] = [await startNode(t), await startNode(t)]
  const failures = [one, other].map(node => failOnce(node, '/ipfs/id/1'))
  await one.dial(other.getMultiaddrs())
  await until(async () => hears(one, other) && hears(other, one))
  t.true(failures.every(hasFailed => hasFailed()))
})

test('a reservation at a relay is asked for again if it failed', async t => {
  const [relay, client] = [await startNode(t, { relayServer: {} }), await startNode(t, { relayClient: true })]
  const hasFailed = failOnce(client, '/hop')
  await client.dial(relay.getMultiaddrs())
  await until(async () => client.getMultiaddrs().some(isRelayed))
  t.true(hasFailed())
})

test('a peer whose gossip stream does not open holds up no other', async t => {
  const [hub, stalled, healthy] = [await startNode(t), await startNode(t), await startNode(t)]
  const isStalling = Promise.withResolvers<void>()
  interceptStreams(hub, async (protocols, { remotePeer }) => {
    if (!protocols.includes('/meshsub/') || !remotePeer.equals(stalled.peerId)) return
    isStalling.resolve()
    await new Promise(() => {})
  })
  await hub.dial(stalled.getMultiaddrs())
  await isStalling.promise
  await hub.dial(healthy.getMultiaddrs())
  await until(async () => hears(healthy, hub))
  t.false(hears(stalled, hub))
})
