import { createHash } from 'node:crypto'
import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { VirtualTime } from '../../../../src/core/time/virtual-time.ts'
import { createLinks, type LinksInit } from '../../../../src/network/simulation/links.ts'
import { type SimulatedNetworkInit, simulatedNetwork } from '../../../../src/network/simulation/simulated-network.ts'
import type { Channel, Transport } from '../../../../src/network/transport.ts'

const PROTOCOL = '/murmuration/test/1.0.0'
const { signal } = new AbortController()

/** 80 Mb/s both ways are 10,000 bytes a millisecond. */
const EVEN: LinksInit = { kind: 'uniform', latency: 10, up: 80, down: 80 }

async function world(names: readonly string[], init: LinksInit = EVEN, more?: SimulatedNetworkInit, seed = 'seed') {
  const time = new VirtualTime()
  const stream = random(seed)
  const links = createLinks(init, names, stream.fork('links'))
  const network = simulatedNetwork({ time, random: stream.fork('network'), links }, more)
  const peers = new Map<string, Transport>()
  const start = async (name: string) => {
    const transport = network.transport(name)
    peers.set(name, transport)
    await transport.start()
    return transport
  }
  for (const name of names) await start(name)
  return { time, network, start, peer: (name: string) => peers.get(name)! }
}

/** Lets a peer receive any number of bulks, and returns when each had arrived. */
async function receiver(transport: Transport, length: number, arrived: (from: string) => void) {
  await transport.handle(PROTOCOL, async (channel, inner) => {
    for await (const _ of channel.receiveBulk(length, inner));
    arrived(channel.peer)
  })
}

const close = (a: number, b: number) => Math.abs(a - b) < 1e-6

test('a first stream costs three round trips, another one a single one, a packet its latency', async t => {
  const { time, peer } = await world(['a', 'b'], EVEN, { neighbours: 0 })
  await peer('b').handle(PROTOCOL, async (channel, inner) => channel.send(await channel.receive(inner), inner))
  await peer('a').learn('b', ['/simulated/b'])
  const channel = await time.run(peer('a').open('b', PROTOCOL, signal))
  t.is(time.now(), 60)
  await time.run(peer('a').open('b', PROTOCOL, signal))
  t.is(time.now(), 80)
  await time.run(channel.send(new Uint8Array(9), signal).then(() => channel.receive(signal)))
  // 10 bytes there and back, at 10,000 a millisecond.
  t.true(close(time.now(), 80 + 20 + 0.002), `${time.now()}`)
  await t.throwsAsync(time.run(peer('a').dial('/simulated/nobody', signal)), { code: 'PEER_UNREACHABLE' })
})

test('two transfers into one peer take twice as long, and the rate changes when one ends', async t => {
  const { time, network, peer } = await world(['a', 'b', 'x'], EVEN, { neighbours: 2 })
  const ends: Record<string, number> = {}
  await receiver(peer('x'), 1_000_000, from => {
    ends[from] = time.now()
  })
  const send = async (from: string) => {
    const channel = await peer(from).open('x', PROTOCOL, signal)
    await time.sleep(1000 - time.now())
    await channel.sendBulk([new Uint8Array(1_000_000)], signal)
    return channel
  }
  const events = time.events
  await time.run(Promise.all([send('a'), send('b'), time.sleep(2000)]))
  t.true(close(ends.a!, 1210) && close(ends.b!, 1210), JSON.stringify(ends))
  t.true(time.events - events < 50, `${time.events - events} events for 2 MB and two connections`)
  t.is(network.traffic('x').streams.received, 2_000_000)
  t.deepEqual(
    network.linkTraffic().filter(({ bytes }) => bytes > 0),
    [
      { from: 'a', to: 'x', bytes: 1_000_000 },
      { from: 'b', to: 'x', bytes: 1_000_000 },
    ],
  )
})

test('jitter keeps the mean latency; loss costs timeouts, and loses nothing', async t => {
  const measure = async (init: LinksInit) => {
    const { time, peer } = await world(['a', 'b'], init)
    const count = 4000
    let sum = 0
    let sent = 0
    const received = Promise.withResolvers<void>()
    await peer('b').handle(PROTOCOL, async (channel, inner) => {
      for (let i = 0; i < count; i++) {
        await channel.receive(inner)
        sum += time.now() - sent
      }
      received.resolve()
    })
    const main = async () => {
      const channel = await peer('a').open('b', PROTOCOL, signal)
      for (let i = 0; i < count; i++) {
        sent = time.now()
        await channel.send(new Uint8Array(1), signal)
        await time.sleep(10_000)
      }
      await received.promise
    }
    await time.run(main())
    return sum / count
  }
  // Standard deviation of the factor: 0.31, of 4000.
  t.true(Math.abs((await measure({ ...EVEN, jitter: 0.3 })) / 10 - 1) < (4 * 0.31) / Math.sqrt(4000))
  // 0.05 + 0.05^2 + ... timeouts of 200 ms each, of standard deviation 47 ms.
  const expected = 10 + (200 * 0.05) / 0.95
  const lossy = await measure({ ...EVEN, loss: 0.05 })
  t.true(Math.abs(lossy - expected) < (4 * 47) / Math.sqrt(4000), `${lossy} for ${expected}`)
})

test('a peer killed in the middle of a transfer sends no more; the others notice a latency later', async t => {
  const { time, network, start, peer } = await world(['a', 'b', 'c'])
  const broken = Promise.withResolvers<number>()
  let got = 0
  await peer('b').handle(PROTOCOL, async (channel, inner) => {
    try {
      for await (const chunk of channel.receiveBulk(10_000_000, inner)) got += chunk.byteLength
    } catch {
      broken.resolve(time.now())
    }
  })
  const main = async () => {
    await time.sleep(1000)
    const channel = await peer('a').open('b', PROTOCOL, signal)
    network.kill('a', 2_000_000)
    const begun = time.now()
    const sending = channel.sendBulk([new Uint8Array(10_000_000)], signal)
    await t.throwsAsync(sending, { code: 'CHANNEL_BROKEN' })
    t.true(close(time.now() - begun, 200), `killed after ${time.now() - begun}`)
    t.true(close((await broken.promise) - begun, 210))
    t.true(got <= 2_000_000 && got > 1_500_000, `${got} bytes`)
    t.false(peer('b').connected().includes('a'))
    await t.throwsAsync(peer('b').open('a', PROTOCOL, signal), { code: 'PEER_UNREACHABLE' })
    await t.throwsAsync(peer('a').open('b', PROTOCOL, signal), { code: 'CANCELLED' })
    const revived = await start('a')
    await revived.handle(PROTOCOL, async (far, inner) => far.send(new Uint8Array(1), inner))
    const again = await peer('b').open('a', PROTOCOL, signal)
    t.is((await again.receive(signal)).length, 1)
  }
  await time.run(main())
  // What the dead sent has left the link to others.
  t.throws(() => network.transport('a'), { message: /one that ended/ })
})

test('a partition separates only its groups; once healed, old neighbours reconnect', async t => {
  const { time, network, peer } = await world(['a', 'b', 'c', 'd', 'e'], EVEN, { relays: false })
  const received: string[] = []
  for (const name of ['b', 'c', 'd', 'e']) {
    await peer(name).subscribe('news', (_, data) => {
      received.push(`${name} ${new TextDecoder().decode(data)}`)
      return name === 'e' ? 'ignore' : 'accept' // so that e is no bridge
    })
    await peer(name).handle(PROTOCOL, async () => {})
  }
  const publish = async (word: string) => {
    received.length = 0
    await peer('a').publish('news', new TextEncoder().encode(word))
    await time.sleep(1000)
    return received.toSorted()
  }
  const main = async () => {
    await time.sleep(1000)
    t.deepEqual(await publish('1'), ['b 1', 'c 1', 'd 1', 'e 1'])
    network.partition([
      ['a', 'b'],
      ['c', 'd'],
    ])
    await time.sleep(1000)
    t.deepEqual(await publish('2'), ['b 2', 'e 2'])
    await t.throwsAsync(peer('a').open('c', PROTOCOL, signal), { code: 'PEER_UNREACHABLE' })
    await peer('a').open('e', PROTOCOL, signal)
    network.heal()
    await time.sleep(1000)
    t.deepEqual(await publish('3'), ['b 3', 'c 3', 'd 3', 'e 3'])
    network.cut('a', 'b')
    t.false(peer('a').connected().includes('b'))
    await t.throwsAsync(peer('b').open('a', PROTOCOL, signal), { code: 'PEER_UNREACHABLE' })
    network.mend('a', 'b')
    await time.sleep(1000)
    t.true(peer('a').connected().includes('b'))
  }
  await time.run(main())
})

test('peers behind firewalls connect through an open one, at its expense and for as long as it runs', async t => {
  const { time, network, start } = await world(['hub'])
  for (const id of 'ab') network.firewall(id)
  const [a, b] = [await start('a'), await start('b')]
  const senders: string[] = []
  await receiver(b, 1e6, from => senders.push(from))
  await time.run(time.sleep(1000))
  await time.run(a.open('b', PROTOCOL, signal).then(channel => channel.sendBulk([new Uint8Array(1e6)], signal)))
  await time.run(time.sleep(1000))
  t.deepEqual(senders, ['a'])
  t.deepEqual(network.traffic('hub').streams, { sent: 1e6, received: 1e6 })
  network.kill('hub')
  await time.run(time.sleep(1000))
  t.deepEqual([a.connected(), b.connected()], [[], []])
  await t.throwsAsync(time.run(a.open('b', PROTOCOL, signal)), { code: 'PEER_UNREACHABLE' })
})

test('published messages reach all peers in few hops, for the bytes of about six links a peer', async t => {
  const names = Array.from({ length: 200 }, (_, i) => `peer-${i}`)
  const { time, network, peer } = await world(names, EVEN)
  const received = new Map<string, number>()
  for (const name of names) {
    await peer(name).subscribe('news', () => {
      received.set(name, time.now())
      return 'accept'
    })
  }
  await time.run(time.sleep(1000))
  const before = time.events
  await peer('peer-0').publish('news', new Uint8Array(1000))
  await time.run(time.sleep(1000))
  t.is(received.size, 199)
  const hops = Math.max(...received.values()) - 1000
  t.true(hops < 80, `the last one after ${hops} ms of 10 ms each`)
  t.true(time.events - before < 2 * 200, `${time.events - before} events`)
  const sent = names.reduce((sum, name) => sum + network.traffic(name).published.sent, 0) / 1000
  t.true(sent > 3 * 200 && sent < 12 * 200, `${sent} copies`)
})

test("on a peer's own topic only subscribers pay, once each, and share its uplink", async t => {
  const names = Array.from({ length: 40 }, (_, i) => `peer-${i}`)
  const { time, network, peer } = await world(names, { ...EVEN, jitter: 0.5, loss: 0.0001 })
  const readers = names.slice(1, 11)
  const heard = new Map(readers.map(name => [name, [] as number[]]))
  let last = 0
  for (const name of readers) {
    await peer(name).subscribe('shards/peer-0', (_, data) => {
      heard.get(name)!.push(data[0]!)
      last = time.now()
      return 'accept'
    })
  }
  await time.run(time.sleep(1000))
  const numbers = Array.from({ length: 20 }, (_, i) => i)
  for (const i of numbers) await peer('peer-0').publish('shards/peer-0', new Uint8Array(50_000).fill(i))
  await time.run(time.sleep(10_000))
  for (const name of readers) t.deepEqual(heard.get(name), numbers)
  const received = names.map(name => network.traffic(name).published.received)
  t.deepEqual(
    received,
    names.map(name => (readers.includes(name) ? 1_000_000 : 0)),
  )
  t.true(last - 1000 >= 1000, `ten copies of 1 MB took ${last - 1000} ms at 10 MB/s`)
})

test("a subscriber that cannot connect to a topic's owner hears it through another", async t => {
  const { time, network, peer } = await world(['owner', 'near', 'far'], EVEN, { relays: false })
  await time.run(time.sleep(1000))
  network.cut('owner', 'far')
  const heard: string[] = []
  for (const name of ['near', 'far']) {
    await peer(name).subscribe('shards/owner', from => {
      heard.push(`${name} from ${from}`)
      return 'accept'
    })
  }
  await peer('owner').publish('shards/owner', new Uint8Array(50_000))
  await time.run(time.sleep(1000))
  t.deepEqual(heard, ['near from owner', 'far from owner'])
  t.is(network.traffic('near').published.received, 50_000)
})

/** A hash of everything that happens to some busy peers, and when. */
async function traceOf(seed: string): Promise<string> {
  const names = ['a', 'b', 'c', 'd', 'e', 'f']
  const { time, network, peer } = await world(names, { kind: 'wan', loss: 0.02 }, {}, seed)
  const trace = createHash('sha256')
  const note = (...what: unknown[]) => trace.update(JSON.stringify([time.now(), ...what]))
  const stream = random(seed).fork('test')
  for (const name of names) {
    peer(name).watch(change => note(name, change))
    await peer(name).subscribe('news', from => {
      note(name, 'hears', from)
      return 'accept'
    })
    await peer(name).handle(PROTOCOL, async (channel: Channel, inner) => {
      for await (const chunk of channel.receiveBulk(300_000, inner)) note(name, 'gets', channel.peer, chunk.length)
    })
  }
  const busy = names.map(async name => {
    for (let i = 0; i < 10; i++) {
      await time.sleep(500 * stream.next())
      await peer(name)
        .publish('news', new Uint8Array(stream.integer(1000)))
        .catch(error => note(name, error.code))
      const partner = names[stream.integer(names.length)]!
      try {
        const channel = await peer(name).open(partner, PROTOCOL, signal)
        await channel.sendBulk([new Uint8Array(300_000)], signal)
        await channel.close()
      } catch (error) {
        note(name, (error as { code: string }).code)
      }
    }
  })
  time.schedule(2000, () => network.kill('f', 100_000))
  await time.run(Promise.all(busy))
  note(
    time.events,
    names.map(name => network.traffic(name)),
    network.linkTraffic(),
  )
  return trace.digest('hex')
}

test('the same seed gives the same trace, another one another', async t => {
  const first = await traceOf('one')
  t.is(await traceOf('one'), first)
  t.not(await traceOf('two'), first)
  // Written down: another machine must find the same.
  t.is(first, '1dca1442d69624122ce8656cfdd9d8fd26828d2168d89bd8dd17297480971e0d')
})

test('bandwidth of a broken stream is free at once', async t => {
  const { time, peer } = await world(['a', 'b', 'x'], EVEN, { neighbours: 2 })
  let end = 0
  await receiver(peer('x'), 1_000_000, () => {
    end = time.now()
  })
  const main = async () => {
    await time.sleep(1000)
    const [long, short] = [await peer('a').open('x', PROTOCOL, signal), await peer('b').open('x', PROTOCOL, signal)]
    const begun = time.now()
    const cut = t.throwsAsync(long.sendBulk([new Uint8Array(50_000_000)], signal))
    void short.sendBulk([new Uint8Array(1_000_000)], signal)
    await time.sleep(100)
    long.abort(new Error('enough'))
    await cut
    await time.sleep(1000)
    t.true(close(end - begun, 50 + 100 + 10), `${end - begun}`)
  }
  await time.run(main())
})

test('a wrong number of neighbours is refused', async t => {
  await t.throwsAsync(world([], EVEN, { neighbours: 1.5 }), { code: 'USAGE', message: /got 1\.5/ })
})
