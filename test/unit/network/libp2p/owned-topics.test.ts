import type { Socket } from 'node:net'
import type { Stream } from '@libp2p/interface'
import { multiaddr } from '@multiformats/multiaddr'
import test, { type ExecutionContext } from 'ava'
import { temporaryIdentity } from '../../../../src/network/libp2p/identity.ts'
import { createNode, type MurmurNode } from '../../../../src/network/libp2p/node.ts'
import {
  MAX_PUBLISH_BYTES,
  MAX_PUBLISH_WINDOW_BYTES,
  MAX_QUEUED_GOSSIP_BYTES,
} from '../../../../src/network/transport.ts'
import { until } from '../../../support/until.ts'

const RUN = `murmuration/${'0'.repeat(64)}`
const STATUS = `${RUN}/status`
const WINDOW = MAX_PUBLISH_WINDOW_BYTES / MAX_PUBLISH_BYTES

/** What these tests use of gossipsub's private members. */
interface Router {
  mesh: Map<string, Set<string>>
  backoff: Map<string, Map<string, number>>
  streamsInbound: Map<string, { rawStream: Stream }>
  streamsOutbound: Map<string, { rawStream: Stream }>
  mcache: { getGossipIDs(topics: Set<string>): Map<string, Uint8Array[]> }
  score: { peerStats: Map<string, { behaviourPenalty: number }>; scoreCache: Map<string, unknown> }
  getScore(peer: string): number
  sendGraft(peer: string, topics: string[]): void
  sendRpc(peer: string, rpc: object): boolean
}

interface Peer {
  id: string
  node: MurmurNode
  router: Router
  /** The numbers of the messages that have arrived, by topic. */
  heard: Map<string, number[]>
}

async function start(t: ExecutionContext): Promise<Peer> {
  const privateKey = await temporaryIdentity()
  const listen = [multiaddr('/ip4/127.0.0.1/tcp/0')]
  const init = { privateKey, listen, announce: [], mdns: false, relayClient: false, relayServer: undefined }
  const node = await createNode(init)
  t.teardown(() => node.stop())
  await node.start()
  const heard = new Map<string, number[]>()
  node.services.pubsub.addEventListener('message', ({ detail: { topic, data } }) => {
    heard.set(topic, [...(heard.get(topic) ?? []), data[0]! + 256 * data[1]!])
  })
  return { id: node.peerId.toString(), node, router: node.services.pubsub as unknown as Router, heard }
}

const topicOf = ({ id }: Peer, kind = 'fragment'): string => `${RUN}/${kind}/${id}`
const range = (length: number): number[] => Array.from({ length }, (_, i) => i)
const subscribers = ({ node }: Peer, topic: string): number => node.services.pubsub.getSubscribers(topic).length

async function publish({ node }: Peer, topic: string, number: number, bytes = MAX_PUBLISH_BYTES): Promise<void> {
  const data = new Uint8Array(bytes)
  data.set([number % 256, number >> 8])
  await node.services.pubsub.publish(topic, data)
}

/** Connects each reader to the author, and subscribes it. */
async function attach(author: Peer, readers: Peer[], topics: string[]): Promise<void> {
  for (const { node } of readers) {
    for (const topic of topics) node.services.pubsub.subscribe(topic)
    await node.dial(author.node.getMultiaddrs())
  }
  await until(async () => topics.every(topic => subscribers(author, topic) === readers.length))
  await until(async () => author.router.streamsOutbound.size === readers.length)
}

const bytesRead = ({ node }: Peer): number =>
  node.getConnections().reduce((sum, each) => sum + (Reflect.get(each, 'maConn').socket as Socket).bytesRead, 0)

for (const bytes of [MAX_PUBLISH_BYTES, 8 * 1024]) {
  test.serial(`an owner's messages of ${bytes} bytes reach its subscribers once, and others by relays`, async t => {
    const [author, far] = [await start(t), await start(t)]
    const near = await Promise.all(range(4).map(() => start(t)))
    const topic = topicOf(author)
    await attach(author, near, [topic])
    for (const [i, { node }] of near.entries())
      for (const other of near.slice(0, i)) await node.dial(other.node.getMultiaddrs())
    far.node.services.pubsub.subscribe(topic)
    await far.node.dial(near[0]!.node.getMultiaddrs())
    await until(async () => near.every(({ router }, i) => router.mesh.get(topic)!.size === (i === 0 ? 4 : 3)))
    const readers = [...near, far]
    const before = readers.map(bytesRead)
    for (const i of range(WINDOW)) await publish(author, topic, i, bytes)
    await until(async () => readers.every(({ heard }) => heard.get(topic)?.length === WINDOW))
    // Each connection delivers in order, so these arrive after all duplicates.
    for (const { node } of readers) node.services.pubsub.subscribe('end')
    await until(async () => readers.every(each => subscribers(each, 'end') === each.router.mesh.get(topic)!.size))
    const ratios = readers.map((each, i) => (bytesRead(each) - before[i]!) / (WINDOW * bytes))
    t.log(`Bytes received per byte of payload: ${ratios.map(each => each.toFixed(3)).join(', ')}`)
    t.true(Math.max(...ratios) < 1.15)
    for (const { heard } of readers) t.deepEqual(heard.get(topic), range(WINDOW))
  })
}

test.serial('a subscriber that the owner does not reach sends no copies back, but serves those behind it', async t => {
  const [author, quick, slow, far, last] = (await Promise.all(range(5).map(() => start(t)))) as [
    Peer,
    Peer,
    Peer,
    Peer,
    Peer,
  ]
  const topic = topicOf(author)
  await attach(author, [quick, slow], [topic])
  far.node.services.pubsub.subscribe(topic)
  await attach(far, [quick, slow, last], [topic])
  await until(async () => far.router.mesh.get(topic)!.size === 3 && quick.router.mesh.get(topic)!.size === 1)
  await publish(author, topic, 0)
  await until(async () => slow.heard.has(topic))
  const { rawStream } = slow.router.streamsInbound.get(author.id)!
  rawStream.pause()
  for (const i of range(WINDOW)) await publish(author, topic, i + 1)
  await until(async () => last.heard.get(topic)?.length === WINDOW + 1)
  t.deepEqual(slow.heard.get(topic), [0])
  rawStream.resume()
  await until(async () => slow.heard.get(topic)!.length === WINDOW + 1)
  t.true(bytesRead(slow) < 1.15 * (WINDOW + 1) * MAX_PUBLISH_BYTES)
})

test.serial("an author cannot name the recipients on another peer's topic", async t => {
  const [author, relay, other] = [await start(t), await start(t), await start(t)]
  const topic = topicOf(other)
  await attach(author, [relay], [topic])
  await attach(other, [relay], [topic])
  other.node.services.pubsub.subscribe(topic)
  await until(async () => relay.router.mesh.get(topic)!.has(other.id))
  const list = new TextEncoder().encode([topic, author.id.slice(-8), other.id.slice(-8)].join(' '))
  const control = { graft: [], prune: [], ihave: [], iwant: [], idontwant: [{ messageIDs: [list] }] }
  author.router.sendRpc(relay.id, { subscriptions: [], messages: [], control })
  Reflect.deleteProperty(author.router, 'selectPeersToPublish') // it sends no list of its own
  await publish(author, topic, 7)
  await until(async () => other.heard.has(topic))
  t.deepEqual(other.heard.get(topic), [7])
})

test.serial('two windows that are asked for at once arrive whole', async t => {
  const [author, reader] = [await start(t), await start(t)]
  const topic = topicOf(author)
  await attach(author, [reader], [STATUS])
  for (const i of range(2 * WINDOW)) await publish(author, topic, i)
  reader.node.services.pubsub.subscribe(topic)
  const messageIDs = author.router.mcache.getGossipIDs(new Set([topic])).get(topic)
  const control = { graft: [], prune: [], ihave: [], iwant: [{ messageIDs }], idontwant: [] }
  reader.router.sendRpc(author.id, { subscriptions: [], messages: [], control })
  await until(
    async () => reader.heard.get(topic)?.length === 2 * WINDOW || !reader.router.streamsInbound.has(author.id),
  )
  t.is(reader.heard.get(topic)?.length, 2 * WINDOW)
})

test.serial('a subscriber that does not read misses old messages, but no heartbeat, and stalls nobody', async t => {
  const [author, stalled, healthy] = [await start(t), await start(t), await start(t)]
  const topic = topicOf(author)
  await attach(author, [stalled, healthy], [topic, STATUS])
  await until(async () => stalled.router.streamsInbound.has(author.id))
  const { rawStream } = stalled.router.streamsInbound.get(author.id)!
  rawStream.pause()
  const windows = (2 * MAX_QUEUED_GOSSIP_BYTES) / MAX_PUBLISH_WINDOW_BYTES
  for (const window of range(windows)) {
    for (const i of range(WINDOW)) await publish(author, topic, window * WINDOW + i)
    await publish(author, STATUS, window, 500)
    await until(async () => healthy.heard.get(topic)?.length === (window + 1) * WINDOW)
  }
  t.true(author.router.streamsOutbound.get(stalled.id)!.rawStream.writeBufferLength < 2 * MAX_PUBLISH_BYTES)
  const order: string[] = []
  stalled.node.services.pubsub.addEventListener('message', ({ detail }) => order.push(detail.topic))
  rawStream.resume()
  await until(async () => stalled.heard.get(topic)?.at(-1) === windows * WINDOW - 1)
  t.deepEqual(stalled.heard.get(STATUS), range(windows))
  const kept = stalled.heard.get(topic)!.length * MAX_PUBLISH_BYTES
  t.true(kept > 0.9 * MAX_QUEUED_GOSSIP_BYTES && kept < 1.2 * MAX_QUEUED_GOSSIP_BYTES, `${kept} bytes`)
  t.true(order.lastIndexOf(STATUS) < order.length / 2, 'heartbeats pass the queued messages')
})

test.serial('a peer with 64 topics is heard on all, also after it has grafted too early on each', async t => {
  const [one, other] = [await start(t), await start(t)]
  const topics = range(64).map(i => topicOf(one, `fragment-${i}`))
  for (const topic of topics) one.node.services.pubsub.subscribe(topic)
  await attach(one, [other], topics)
  await until(async () => topics.every(topic => [one, other].every(each => each.router.mesh.get(topic)!.size === 1)))
  other.node.services.pubsub.subscribe('end') // it arrives after the first grafts
  await until(async () => subscribers(one, 'end') === 1)
  // As after a restart, which makes a peer forget that it has left these topics a moment ago.
  // The backoff is long because grafts that a busy machine delivers after its end would earn no penalty.
  for (const topic of topics) {
    one.router.mesh.get(topic)!.clear()
    one.router.backoff.set(topic, new Map([[other.id, Date.now() + 3600_000]]))
  }
  other.router.sendGraft(one.id, topics)
  await until(async () => one.router.score.peerStats.get(other.id)!.behaviourPenalty > 0)
  one.router.score.scoreCache.clear()
  t.is(one.router.getScore(other.id), 0)
})

test.serial('an author that has missed that a peer left its topic stops sending', async t => {
  const [author, reader] = [await start(t), await start(t)]
  const topic = topicOf(author)
  await attach(author, [reader], [topic])
  Reflect.get(reader.router, 'subscriptions').delete(topic)
  await publish(author, topic, 0)
  await until(async () => subscribers(author, topic) === 0)
  t.is(reader.heard.size, 0)
})
