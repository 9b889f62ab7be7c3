import { setImmediate as turn } from 'node:timers/promises'
import test from 'ava'
import { Reputation } from '../../../../src/core/mesh/reputation.ts'
import { type Clock, systemClock } from '../../../../src/core/time/clock.ts'
import { type ExchangeOutcome, zeroCounters } from '../../../../src/exchange/averager.ts'
import { wireFormat } from '../../../../src/exchange/compression/wire-format.ts'
import type { PeerGroup } from '../../../../src/exchange/rounds/peer-group.ts'
import { ringAllReduce } from '../../../../src/exchange/rounds/ring-all-reduce.ts'
import { ROUND_PROTOCOL } from '../../../../src/exchange/rounds/round-message.ts'
import { Rounds } from '../../../../src/exchange/rounds/rounds.ts'
import { memoryNetwork } from '../../../../src/network/memory.ts'
import type { Transport } from '../../../../src/network/transport.ts'
import { type Crossing, faultyTransport } from '../../../support/faulty-transport.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

const never = new AbortController().signal
const float32 = wireFormat('float32')
const LENGTH = 30

interface Peer {
  id: string
  transport: Transport
  rounds: Rounds
  /** The peers that it lists as training. */
  view: string[]
  /** The round of its last attempt. */
  round: number
  values: Float32Array
}

/**
 * Does not go on. On a busy machine peers would else be late, and take each other for absent; a peer alone goes through rounds without a pause,
 * so that a test which repeats them would never end.
 */
const neverLate: Clock = { ...systemClock, now: () => 0 }

interface SwarmInit {
  timeout?: number
  clock?: Clock
  wrap?: (transport: Transport, id: string) => Transport
}

async function swarmOf(ids: string[], init: SwarmInit = {}) {
  const { timeout = 1_000_000, clock = neverLate, wrap = transport => transport } = init
  const network = memoryNetwork()
  const peers = ids.map((id): Peer => {
    const transport = wrap(network.transport(id), id)
    const peer: Peer = {
      id,
      transport,
      view: ids.filter(other => other !== id),
      round: 0,
      values: new Float32Array(LENGTH).fill(ids.indexOf(id)),
      rounds: new Rounds(
        {
          transport,
          clock,
          run: 'run',
          telemetry: { record() {} },
          others: () => peer.view,
          recheck() {},
          reputation: new Reputation(clock),
        },
        { timeout, longest: LENGTH, counters: zeroCounters() },
      ),
    }
    return peer
  })
  for (const { transport } of peers) {
    await transport.start()
    for (const id of ids) await transport.learn(id, [`/memory/${id}`])
  }
  return { network, peers }
}

/** Averages `values` with all others. */
async function average(peer: Peer, signal = never): Promise<ExchangeOutcome> {
  const mean = new Float32Array(LENGTH)
  const outcome = await peer.rounds.runRound(async group => {
    peer.round = group.round
    mean.set(peer.values)
    await ringAllReduce(() => new Float32Array(LENGTH), 'float32').mean(group, mean)
    return 0
  }, signal)
  if (outcome === 'ok') peer.values.set(mean)
  return outcome
}

/** Gives one value to a peer and takes one from it. */
function swap(peer: Peer, other: string, signal = never): Promise<ExchangeOutcome> {
  return peer.rounds.runRound(async (group: PeerGroup) => {
    peer.round = group.round
    await group.all([
      group.send(other, 'swap', Float32Array.of(1), float32),
      group.receive(other, 'swap', new Float32Array(1), float32),
    ])
    return 0
  }, signal)
}

const start = (peers: readonly Peer[]) => Promise.all(peers.map(peer => peer.rounds.start()))

test('a stream that breaks at any message: the round is tried again and comes to its mean', async t => {
  const cases = Array.from({ length: 24 }, async (_, boundary) => {
    let crossings = 0
    const fault = (_: Crossing) => crossings++ === boundary
    const { peers } = await swarmOf(['a', 'b', 'c'], {
      wrap: (transport, id) => (id === 'b' ? faultyTransport(transport, fault) : transport),
    })
    await start(peers)
    const enough = new AbortController()
    // Who had finished the round does not go through it again: the others meet it in the next one.
    await Promise.all(
      peers.map(async peer => {
        while (!enough.signal.aborted) {
          await average(peer, enough.signal)
          if (
            peers.every(({ values }) =>
              values.every(
                value => Math.abs(value - values[0]!) < 1e-6 && Math.abs(value - peers[0]!.values[0]!) < 1e-6,
              ),
            )
          )
            enough.abort()
        }
      }),
    )
    t.true(crossings > boundary)
    for (const { values } of peers) t.true(values[0]! > 0.3 && values[0]! < 1.7)
  })
  await Promise.all(cases)
})

test('a peer that dies after any number of bytes: the rest get through without it, once they know', async t => {
  const cases = [0, 1, 100, 200, 300, 400, 600, 800, 1000].map(async bytes => {
    // A survivor that retries before it knows of the death gives that attempt up only after its values have stood still for a while.
    const { peers, network } = await swarmOf(['a', 'b', 'c', 'd'], { clock: systemClock })
    await start(peers)
    network.kill('b', bytes)
    const survivors = peers.filter(({ id }) => id !== 'b')
    const enough = new AbortController()
    const over = peers.map(peer => average(peer, peer.id === 'b' ? enough.signal : never))
    for (const peer of survivors) {
      const view = peer.view.filter(id => id !== 'b')
      setTimeout(() => {
        peer.view = view
      }, 50)
    }
    // Who had got through before the death goes on to the next round.
    const going = survivors.map(async peer => {
      await over[peers.indexOf(peer)]
      while (!enough.signal.aborted) {
        await average(peer, enough.signal)
        if (new Set(survivors.map(({ values }) => values[0])).size === 1) enough.abort()
        await turn() // A peer that takes all others for absent would else never let them answer.
      }
    })
    await Promise.all([...going, ...over])
    t.true(Number.isFinite(survivors[0]!.values[0]))
  })
  await Promise.all(cases)
})

test('peers with different membership views do not mix, and average as soon as the views agree', async t => {
  const { peers } = await swarmOf(['a', 'b', 'c'])
  const [a, b, c] = peers as [Peer, Peer, Peer]
  await start(peers)
  b.view = ['a']
  const group = [average(a), average(b), average(c)]
  setTimeout(() => {
    b.view = ['a', 'c']
  }, 100)
  t.deepEqual(await Promise.all(group), ['ok', 'ok', 'ok'])
  for (const { values } of peers) t.is(values[0], 1)
})

test('a peer that fell behind learns the current round and joins it', async t => {
  const { peers } = await swarmOf(['a', 'b'])
  const [a, b] = peers as [Peer, Peer]
  await start(peers)
  for (let round = 0; round < 100; round++) await a.rounds.runRound(async () => 0, never)
  t.deepEqual(await Promise.all([swap(a, 'b'), swap(b, 'a')]), ['ok', 'ok'])
  t.deepEqual([a.round, b.round], [101, 101])
})

test('the round waits for a peer that has not started yet', async t => {
  const { peers, network } = await swarmOf(['a', 'b'])
  const [a, b] = peers as [Peer, Peer]
  await start([a])
  network.cut('a', 'b')
  const waiting = swap(a, 'b')
  setTimeout(() => network.mend('a', 'b'), 100)
  setTimeout(() => b.rounds.start(), 400)
  t.deepEqual(await Promise.all([waiting, swap(b, 'a')]), ['ok', 'ok'])
  t.deepEqual([a.round, b.round], [1, 1])
})

/** Waits for a message, and writes to nobody. */
function listen(peer: Peer, from: string, signal: AbortSignal): Promise<ExchangeOutcome> {
  return peer.rounds.runRound(async group => {
    peer.round = group.round
    await group.receive(from, 'message', new Float32Array(1), float32)
    return 0
  }, signal)
}

test('a peer that waits for one that gave up the round learns it', async t => {
  const { peers } = await swarmOf(['a', 'b', 'c'])
  const [a, b] = peers as [Peer, Peer, Peer]
  await start(peers)
  const stop = new AbortController()
  const listening = listen(b, 'a', stop.signal)
  const given = new AbortController()
  await a.rounds.runRound(async group => {
    await group.send('b', 'another message', Float32Array.of(1), float32)
    given.abort()
    await group.receive('c', 'message', new Float32Array(1), float32)
    return 0
  }, given.signal)
  while (b.round === 1) await turn()
  t.is(b.round, 2)
  stop.abort()
  await listening
})

test('the receiver of a lost message need not wait for it', async t => {
  const { peers, network } = await swarmOf(['a', 'b'])
  const [a, b] = peers as [Peer, Peer]
  await start(peers)
  const sent = await a.rounds.runRound(async group => {
    await group.send('b', 'message', Float32Array.of(1), float32)
    return 0
  }, never)
  t.is(sent, 'ok')
  network.cut('a', 'b')
  network.mend('a', 'b')
  const stop = new AbortController()
  const listening = listen(b, 'a', stop.signal)
  while (b.round <= 1) await turn()
  t.is(b.round, 2)
  stop.abort()
  await listening
})

/** A message as a malicious peer may send it. */
async function forge(from: Transport, to: string, round: number, length = 1): Promise<void> {
  const channel = await from.open(to, ROUND_PROTOCOL.id, never)
  const values = { length, bytes: 4 * length, format: 'float32' }
  const head = { version: 1, run: 'run', round, group: '', part: '', ...values, notes: [] }
  await channel.send(new TextEncoder().encode(JSON.stringify(head)), never)
}

test('an absurd round number from a peer that is not needed has no effect', async t => {
  const { peers } = await swarmOf(['a', 'b', 'bad'])
  const [a, b, bad] = peers as [Peer, Peer, Peer]
  await start([a, b])
  for (let round = 1; round <= 3; round++) {
    for (const victim of ['a', 'b']) await forge(bad.transport, victim, Number.MAX_SAFE_INTEGER)
    t.deepEqual(await Promise.all([swap(a, 'b'), swap(b, 'a')]), ['ok', 'ok'])
    t.deepEqual([a.round, b.round], [round, round])
  }
})

test('an absurd round number from a needed peer skips a bounded number of rounds, and the others follow', async t => {
  const { peers } = await swarmOf(['a', 'b', 'bad'])
  const [a, b, bad] = peers as [Peer, Peer, Peer]
  await start([a, b])
  const messages: Promise<void>[] = []
  await bad.transport.handle(ROUND_PROTOCOL.id, async channel => {
    await channel.receive(never)
    messages.push(forge(bad.transport, 'a', Number.MAX_SAFE_INTEGER))
    await channel.send(
      new TextEncoder().encode(JSON.stringify({ version: 1, overtaken: Number.MAX_SAFE_INTEGER })),
      never,
    )
    await channel.receive(never)
  })
  const stop = new AbortController()
  const swapping = swap(a, 'bad', stop.signal)
  while (a.round <= 1) await turn()
  stop.abort()
  t.is(await swapping, 'cancelled')
  await Promise.all(messages)
  t.true(a.round > 2 ** 20 && a.round < 2 ** 40, String(a.round))
  t.deepEqual(await Promise.all([swap(a, 'b'), swap(b, 'a')]), ['ok', 'ok'])
  t.is(b.round, a.round)
})

test('a needed peer that announces a round out of reach stops no clock', async t => {
  const { peers } = await swarmOf(['a', 'bad'], { timeout: 300 })
  const [a, bad] = peers as [Peer, Peer]
  await start([a])
  await bad.transport.handle(ROUND_PROTOCOL.id, async (_, signal) => {
    await new Promise(resolve => signal.addEventListener('abort', resolve))
  })
  await forge(bad.transport, 'a', Number.MAX_SAFE_INTEGER, 0)
  t.is(await swap(a, 'bad'), 'timed-out')
})

test('values that are not finite fail the round, and the reason is reported', async t => {
  const { peers } = await swarmOf(['a', 'b'])
  const [a, b] = peers as [Peer, Peer]
  await start(peers)
  const raw = {
    name: 'float32',
    encoding: {
      ...float32.encoding,
      *encode() {
        yield new Uint8Array(Float32Array.of(Number.NaN).buffer)
      },
    },
  }
  const stop = new AbortController()
  const bad = b.rounds.runRound(async group => {
    await group.send('a', 'swap', Float32Array.of(1), raw)
    return 0
  }, stop.signal)
  t.is(await swap(a, 'b'), 'not-finite')
  stop.abort()
  await bad
  t.deepEqual(await Promise.all([swap(a, 'b'), swap(b, 'a')]), ['ok', 'ok'])
})

test('members are asked whether they are there once messages stop, and not while they pass', async t => {
  const clock = virtualClock()
  const asked: number[] = []
  const { peers } = await swarmOf(['a', 'b'], {
    clock,
    wrap: transport => {
      const open = transport.open.bind(transport)
      transport.open = (peer, protocol, ...rest) => {
        if (protocol.endsWith('/present')) asked.push(Math.round(clock.now() / 1000))
        return open(peer, protocol, ...rest)
      }
      return transport
    },
  })
  await Promise.all(peers.map(({ rounds }) => rounds.start()))
  const [a, b] = peers as [Peer, Peer]
  const pauses = [5000, 1000, 1000, 1000, 1000, 1000, 3000]
  const sending = a.rounds.runRound(async group => {
    for (const [part, pause] of pauses.entries()) {
      await clock.sleep(pause)
      await group.send(b.id, `${part}`, a.values, float32)
    }
    return 0
  }, never)
  const receiving = b.rounds.runRound(async group => {
    for (const part of pauses.keys()) await group.receive(a.id, `${part}`, b.values, float32)
    return 0
  }, never)
  await clock.advance(14_000)
  t.deepEqual(asked, [2, 2, 4, 4, 12, 12])
  t.deepEqual(await Promise.all([sending, receiving]), ['ok', 'ok'])
})
