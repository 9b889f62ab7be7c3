import { multiaddr } from '@multiformats/multiaddr'
import test, { type ExecutionContext } from 'ava'
import { temporaryIdentity } from '../../../../src/network/libp2p/identity.ts'
import { createNode, type MurmurNode, type NodeInit } from '../../../../src/network/libp2p/node.ts'
import { until } from '../../../support/until.ts'

async function start(t: ExecutionContext, init: Partial<NodeInit> = {}): Promise<MurmurNode> {
  const privateKey = await temporaryIdentity()
  const listen = [multiaddr('/ip4/127.0.0.1/tcp/0')]
  const node = await createNode({
    ...{ privateKey, listen, announce: [], mdns: false, relayClient: false, relayServer: undefined },
    ...init,
  })
  t.teardown(() => node.stop())
  await node.start()
  return node
}

/** Texts that the node receives on a topic. */
function hear(node: MurmurNode, topic: string): string[] {
  const heard: string[] = []
  node.services.pubsub.addEventListener('message', ({ detail }) => heard.push(new TextDecoder().decode(detail.data)))
  node.services.pubsub.subscribe(topic)
  return heard
}

const knows = (node: MurmurNode, other: MurmurNode, topic: string) => async () =>
  node.services.pubsub.getSubscribers(topic).some(peer => peer.equals(other.peerId))

const say = (node: MurmurNode, topic: string, text: string) =>
  node.services.pubsub.publish(topic, new TextEncoder().encode(text))

test('messages on topics that a peer does not hear are not kept', async t => {
  const [peer, stranger] = [await start(t), await start(t)]
  const heard = hear(peer, 'heard')
  await stranger.dial(peer.getMultiaddrs())
  await until(knows(stranger, peer, 'heard'))
  // Sends to a peer that does not subscribe, as nobody honest does.
  const topics = Reflect.get(stranger.services.pubsub, 'topics') as Map<string, Set<string>>
  topics.set('unheard', new Set([peer.peerId.toString()]))
  await say(stranger, 'unheard', 'x'.repeat(50_000))
  await say(stranger, 'heard', 'hello')
  await until(async () => heard.length > 0)
  t.deepEqual(heard, ['hello'])
  t.is((Reflect.get(peer.services.pubsub, 'mcache') as { size: number }).size, 1)
})

test('who is no member gets no messages, and gets them as soon as it is one', async t => {
  const members = new Set<string>()
  const peer = await start(t, { isMember: id => members.has(id) })
  const [member, stranger] = [await start(t), await start(t)]
  members.add(member.peerId.toString())
  const heard = [member, stranger].map(node => hear(node, 'topic'))
  for (const node of [member, stranger]) {
    await node.dial(peer.getMultiaddrs())
    await until(knows(peer, node, 'topic'))
  }
  await say(peer, 'topic', 'for members')
  await until(async () => heard[0]!.length > 0)
  members.add(stranger.peerId.toString())
  // Scores are kept for a second.
  await until(async () => {
    await say(peer, 'topic', 'for both')
    return heard[1]!.length > 0
  })
  t.is(heard[1]![0], 'for both')
})

const STATUS = 'murmuration/run/status'

type SendRpc = (peer: string, rpc: { messages: unknown[] }) => boolean

/** An author, a relay and a neighbour of both, and an observer that is connected to the relay only. */
async function triangle(t: ExecutionContext, topic: string) {
  const [author, relay, near, far] = [await start(t), await start(t), await start(t), await start(t)]
  const heard = { near: hear(near, topic), far: hear(far, topic) }
  for (const node of [author, relay]) hear(node, topic)
  for (const node of [author, near, far]) await node.dial(relay.getMultiaddrs())
  await near.dial(author.getMultiaddrs())
  const mesh = (node: MurmurNode): number => Reflect.get(node.services.pubsub, 'mesh').get(topic).size
  await until(async () => mesh(relay) === 3 && mesh(author) === 2 && mesh(near) === 2 && mesh(far) === 1)
  return { author, relay, near, far, heard }
}

/** The peers to which a node forwards its next message unasked. */
function forwardedBy({ services: { pubsub } }: MurmurNode): Promise<Set<string>> {
  const select = Reflect.get(pubsub, 'selectPeersToForward').bind(pubsub) as (...call: unknown[]) => Set<string>
  return new Promise(resolve =>
    Reflect.set(pubsub, 'selectPeersToForward', (...call: unknown[]) => {
      resolve(select(...call))
      return select(...call)
    }),
  )
}

/** What the node sends to the other is lost, as on a connection that has died unnoticed. */
function loseAll({ services: { pubsub } }: MurmurNode, other: MurmurNode): void {
  const send = Reflect.get(pubsub, 'sendRpc').bind(pubsub) as SendRpc
  Reflect.set(pubsub, 'sendRpc', ((peer, rpc) => other.peerId.equals(peer) || send(peer, rpc)) satisfies SendRpc)
}

const idsOf = (...nodes: MurmurNode[]): string[] => nodes.map(({ peerId }) => peerId.toString()).sort()

async function nextForwards(author: MurmurNode, relay: MurmurNode, topic: string): Promise<string[]> {
  const [peers] = await Promise.all([forwardedBy(relay), say(author, topic, 'hello')])
  return [...peers].sort()
}

test.serial('a heartbeat is relayed only to those that its author does not reach', async t => {
  const { author, relay, near, far, heard } = await triangle(t, STATUS)
  t.deepEqual(await nextForwards(author, relay, STATUS), idsOf(far))
  await until(async () => heard.near.length > 0 && heard.far.length > 0)
  await author.hangUp(near.peerId)
  await until(async () => !(await knows(author, near, STATUS)()))
  t.deepEqual(await nextForwards(author, relay, STATUS), idsOf(near, far))
})

test.serial('other messages, and heartbeats that name no recipients, are relayed to all', async t => {
  for (const topic of ['murmuration/run/disputes', STATUS]) {
    const { author, relay, near, far } = await triangle(t, topic)
    if (topic === STATUS) Reflect.deleteProperty(author.services.pubsub, 'selectPeersToPublish')
    loseAll(author, near)
    t.deepEqual(await nextForwards(author, relay, topic), idsOf(near, far))
  }
})

test.serial('heartbeats get around a connection that has died unnoticed', async t => {
  const { author, relay, near, far, heard } = await triangle(t, STATUS)
  await far.stop()
  loseAll(author, near)
  t.false((await nextForwards(author, relay, STATUS)).includes(near.peerId.toString()))
  // The relay offers each heartbeat to a random neighbour, so a single one may never arrive.
  await until(async () => {
    await say(author, STATUS, 'hello')
    return heard.near.length > 0
  })
  t.is(heard.near[0], 'hello')
})

test.serial('a small message is one write to the socket, and gets no window update', async t => {
  const [near, far] = [await start(t), await start(t)]
  await far.handle('/echo', stream => stream.addEventListener('message', ({ data }) => void stream.send(data)))
  const stream = await near.dialProtocol(far.getMultiaddrs(), '/echo')
  const writes = [near, far].map(node => {
    const { socket } = Reflect.get(node.getConnections()[0]!, 'maConn')
    const [write, counted] = [socket._writeGeneric.bind(socket), { calls: 0, socket }]
    socket._writeGeneric = (...call: unknown[]) => ++counted.calls && write(...call)
    return counted
  })
  const totals = (): number[] => writes.flatMap(({ calls, socket }) => [calls, socket.bytesWritten])
  const rounds: string[] = []
  // More than a window in all.
  for (let i = 0; i < 300; i++) {
    const before = totals()
    stream.send(new Uint8Array(1000))
    await new Promise(resolve => stream.addEventListener('message', resolve, { once: true }))
    rounds.push(String(totals().map((total, k) => total - before[k]!)))
  }
  // The median, since libp2p sends messages of its own. yamux adds 12 bytes and Noise 18.
  t.is(rounds.sort()[150], '1,1030,1,1030')
})
