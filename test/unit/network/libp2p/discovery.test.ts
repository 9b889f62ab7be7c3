import { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import { isErrorCode } from '../../../../src/core/errors.ts'
import { AdmissionGate } from '../../../../src/network/admission.ts'
import { createBootstrapNode } from '../../../../src/network/libp2p/bootstrap-node.ts'
import { temporaryIdentity } from '../../../../src/network/libp2p/identity.ts'
import { type Libp2pTransportInit, libp2pTransport } from '../../../../src/network/libp2p/transport.ts'
import type { PeerId, Transport } from '../../../../src/network/transport.ts'
import { reservedPort } from '../../../support/reserved-port.ts'
import { until } from '../../../support/until.ts'

const listen = ['/ip4/127.0.0.1/tcp/0']
const { signal } = new AbortController()
const topic = 'murmuration/run/status'

async function peer(t: ExecutionContext, init: Libp2pTransportInit = {}): Promise<Transport> {
  const transport = await libp2pTransport({
    listen,
    discoveryMs: 100,
    ...init,
    relay: { holePunching: false, ...init.relay },
  })
  t.teardown(() => transport.stop())
  await transport.start()
  await transport.subscribe(topic, () => 'accept')
  return transport
}

/** Dials until the handshake ends in time. All peers share this thread, so on a busy machine it can outlast libp2p's deadline. */
async function dial(from: Transport, to: Transport): Promise<PeerId> {
  for (;;) {
    try {
      return await from.dial(to.addresses()[0]!, signal)
    } catch (error) {
      if (!isErrorCode(error, 'PEER_UNREACHABLE') || error.details.reason !== 'no answer in time') throw error
    }
  }
}

/** Listens nowhere, and can be reached through a bootstrap node. */
async function hiddenPeer(t: ExecutionContext): Promise<Transport> {
  const bootstrapNode = await createBootstrapNode({ listen })
  t.teardown(() => bootstrapNode.stop())
  await bootstrapNode.start()
  const bootstrap = bootstrapNode.addresses()
  const hidden = await peer(t, { listen: [], bootstrap, relay: { client: true }, neighbours: 0 })
  await until(async () => hidden.addresses().length > 0)
  return hidden
}

/** Resolves when both know of the connection. */
async function meet(visitor: Transport, hidden: Transport): Promise<void> {
  const met = new Promise<void>(resolve => hidden.watch(({ peer }) => peer === visitor.id && resolve()))
  await dial(visitor, hidden)
  await met
}

/** Resolves when each of the peers is connected to all the others. */
async function allConnected(peers: readonly Transport[]): Promise<void> {
  const missing = (from: Transport) => peers.some(each => each !== from && !from.connected().includes(each.id))
  await Promise.all(
    peers.map(
      from =>
        new Promise<void>(resolve => {
          const stop = from.watch(() => {
            if (missing(from)) return
            stop()
            resolve()
          })
          if (!missing(from)) resolve()
        }),
    ),
  )
}

test.serial('peers that know only a bootstrap node find each other and stay connected without it', async t => {
  const bootstrapNode = await createBootstrapNode({ listen })
  t.teardown(() => bootstrapNode.stop())
  await bootstrapNode.start()
  const bootstrap = bootstrapNode.addresses()
  // Eight peers that each ask ten times a second leave a busy machine no time for a newcomer's handshake.
  const peers = await Promise.all(Array.from({ length: 8 }, () => peer(t, { bootstrap, discoveryMs: 1000 })))
  await allConnected(peers)
  // On a busy machine, connections to the node can be missing at this moment. The peers dial it again.
  await until(async () => bootstrapNode.connected().length === 8)

  await bootstrapNode.stop()
  const newcomer = await peer(t)
  await dial(newcomer, peers[3]!)
  await allConnected([...peers, newcomer])
  const arrived = Promise.withResolvers<string>()
  await newcomer.subscribe('murmuration/run/other', from => {
    arrived.resolve(from)
    return 'accept'
  })
  const again = setInterval(() => peers[0]!.publish('murmuration/run/other', Uint8Array.of(1)), 50)
  t.teardown(() => clearInterval(again))
  t.is(await arrived.promise, peers[0]!.id)
})

/** Breaks all connections within this process. */
function interrupt(): void {
  const { _getActiveHandles: handles } = process as unknown as { _getActiveHandles(): unknown[] }
  for (const handle of handles()) if (handle instanceof Socket && handle.remoteAddress) handle.destroy()
}

test.serial(
  'after hours, peers that lose all connections find each other without the one that introduced them',
  async t => {
    const bootstrapNode = await createBootstrapNode({ listen })
    t.teardown(() => bootstrapNode.stop())
    await bootstrapNode.start()
    const bootstrap = bootstrapNode.addresses()
    const peers = await Promise.all(Array.from({ length: 3 }, () => peer(t, { bootstrap })))
    await allConnected(peers)
    await bootstrapNode.stop()
    const { now } = Date
    t.teardown(() => Object.assign(Date, { now }))
    Date.now = () => now() + 5 * 3600_000
    const lost = new Set<string>()
    for (const each of peers) {
      each.watch(({ peer, connected }) => {
        if (!connected && peers.some(({ id }) => id === peer)) lost.add([each.id, peer].sort().join())
      })
    }
    interrupt()
    await until(async () => lost.size === 3) // pairs, which may have met again by now
    await allConnected(peers)
    t.pass()
  },
)

test.serial('the sides of a partition find each other, although each peer has kept a neighbour', async t => {
  let isSplit = false
  const peers: Transport[] = []
  for (let i = 0; i < 4; i++) {
    const admission = new AdmissionGate(({ peer }) => !isSplit || peer === peers[i ^ 1]!.id)
    peers.push(await peer(t, { admission }))
  }
  for (const each of peers.slice(1)) await dial(each, peers[0]!)
  await allConnected(peers)
  isSplit = true
  interrupt()
  await until(async () => peers.every((each, i) => each.connected().join() === peers[i ^ 1]!.id))
  await sleep(1000) // dials from the moment without any neighbour must not be what heals it
  isSplit = false
  await allConnected(peers)
  t.pass()
})

test.serial('a stranger that was found once, as by multicast, is dialled until it answers', async t => {
  const address = `/ip4/127.0.0.1/tcp/${await reservedPort()}`
  const privateKey = await temporaryIdentity()
  const { id } = await libp2pTransport({ listen: [], privateKey })
  const seeker = await peer(t, { isMember: () => false })
  await seeker.learn(id, [`${address}/p2p/${id}`])
  await sleep(300) // the first dial is refused meanwhile
  await allConnected([seeker, await peer(t, { listen: [address], privateKey })])
  t.pass()
})

test.serial('a peer that leaves makes room at its relay', async t => {
  const bootstrapNode = await createBootstrapNode({ listen, relay: { reservations: 1 } })
  t.teardown(() => bootstrapNode.stop())
  await bootstrapNode.start()
  for (let visit = 0; visit < 2; visit++) {
    const visitor = await peer(t, { listen: [], bootstrap: bootstrapNode.addresses(), relay: { client: true } })
    await until(async () => visitor.addresses().length > 0)
    await visitor.stop()
    await until(async () => bootstrapNode.connected().length === 0)
  }
  t.pass()
})

test.serial('a bootstrap node that starts later, or again, is found', async t => {
  const privateKey = await temporaryIdentity()
  const init = { listen: [`/ip4/127.0.0.1/tcp/${await reservedPort()}`], privateKey }
  const first = await createBootstrapNode(init)
  await first.start()
  const bootstrap = first.addresses()
  await first.stop()
  const peers = await Promise.all([peer(t, { bootstrap }), peer(t, { bootstrap })])
  const second = await createBootstrapNode(init)
  t.teardown(() => second.stop())
  await second.start()
  await allConnected(peers)
  t.pass()
})

test.serial('a bootstrap node brings the peers of each run together, not those of different runs', async t => {
  const bootstrapNode = await createBootstrapNode({ listen })
  t.teardown(() => bootstrapNode.stop())
  await bootstrapNode.start()
  const bootstrap = bootstrapNode.addresses()
  const join = async (run: string) => {
    const transport = await libp2pTransport({ listen, bootstrap, discoveryMs: 100 })
    t.teardown(() => transport.stop())
    await transport.subscribe(`murmuration/${run}/status`, () => 'accept')
    await transport.start()
    return transport
  }
  const one = await Promise.all(Array.from({ length: 3 }, () => join('one')))
  const two = await Promise.all(Array.from({ length: 3 }, () => join('two')))
  await Promise.all([allConnected(one), allConnected(two)])
  const others = new Set(two.map(each => each.id))
  t.deepEqual(
    one.flatMap(each => each.connected()).filter(id => others.has(id)),
    [],
  )
})

test.serial('the bootstrap node introduces a peer that only it can reach', async t => {
  const bootstrapNode = await createBootstrapNode({ listen })
  t.teardown(() => bootstrapNode.stop())
  await bootstrapNode.start()
  const init = { listen: [], bootstrap: bootstrapNode.addresses(), relay: { client: true } }
  const hidden = await peer(t, { ...init, neighbours: 0 })
  await hidden.subscribe('topic', () => 'accept')
  const visitor = await peer(t, { ...init, discoveryMs: 100 })
  const met = new Promise<string>(resolve => visitor.watch(({ peer }) => peer === hidden.id && resolve(peer)))
  await visitor.subscribe('topic', () => 'accept')
  t.is(await met, hidden.id)
})

test.serial('a peer that listens nowhere is reached through the bootstrap node', async t => {
  const hidden = await hiddenPeer(t)
  await hidden.handle('/murmuration/test/1.0.0', async (channel, signal) => {
    for await (const chunk of channel.receiveBulk(1 << 20, signal)) await channel.sendBulk([chunk], signal)
  })
  t.regex(hidden.addresses()[0]!, /p2p-circuit/)

  const visitor = await peer(t, { relay: { client: true }, neighbours: 0 })
  t.is(await dial(visitor, hidden), hidden.id)
  const channel = await visitor.open(hidden.id, '/murmuration/test/1.0.0', signal)
  let received = 0
  const receive = async () => {
    for await (const chunk of channel.receiveBulk(1 << 20, signal)) received += chunk.byteLength
  }
  await Promise.all([channel.sendBulk([new Uint8Array(1 << 20)], signal), receive()])
  t.is(received, 1 << 20)
})

test.serial('two peers that met through a relay both use that connection', async t => {
  const hidden = await hiddenPeer(t)
  const visitor = await peer(t, { listen: [], neighbours: 0 })
  await visitor.handle('/murmuration/test/1.0.0', async channel => channel.send(Uint8Array.of(1), signal))
  await meet(visitor, hidden)
  const channel = await hidden.open(visitor.id, '/murmuration/test/1.0.0', signal) // no address leads there
  t.deepEqual([...(await channel.receive(signal))], [1])
})

test.serial('two peers that met through a relay go on without it where an address leads', async t => {
  const hidden = await hiddenPeer(t)
  const visitor = await peer(t, { neighbours: 0 })
  await visitor.handle('/murmuration/test/1.0.0', async channel => channel.close())
  await meet(visitor, hidden)
  await hidden.learn(visitor.id, visitor.addresses())
  await until(async () => {
    const { address } = await hidden.open(visitor.id, '/murmuration/test/1.0.0', signal)
    return !address.includes('/p2p-circuit')
  })
  t.pass()
})
