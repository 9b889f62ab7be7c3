import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { Reputation } from '../../../../src/core/mesh/reputation.ts'
import { VirtualTime } from '../../../../src/core/time/virtual-time.ts'
import { meanVector } from '../../../../src/core/vectors/vector.ts'
import { FinalMean, type FinalMeanOutcome } from '../../../../src/exchange/rounds/final-mean.ts'
import { createLinks } from '../../../../src/network/simulation/links.ts'
import { type SimulatedNetwork, simulatedNetwork } from '../../../../src/network/simulation/simulated-network.ts'

const never = new AbortController().signal
const LENGTH = 300

/** Milliseconds until the others learn that a peer has left, and that one has died. */
const LEARNED = { leave: 20, death: 50 }

interface Peer {
  id: string
  mean: FinalMean
  /** The peers that it lists as finished. */
  view: string[]
  values: Float32Array
}

interface Swarm {
  peers: Peer[]
  network: SimulatedNetwork
  /** Takes the mean and leaves at once. */
  take(peer: Peer): Promise<FinalMeanOutcome>
  /** Has the others learn, some time later, that a peer is gone. */
  forget(gone: string, ms: number): void
}

/**
 * Peers that are ready for the mean, in virtual time: what they do depends on no machine's speed. Their links differ so much that
 * one has the mean, and leaves, long before another.
 */
async function inSwarm<T>(ids: readonly string[], task: (swarm: Swarm) => Promise<T>): Promise<T> {
  const time = new VirtualTime()
  const stream = random(ids.join())
  const links = createLinks({ kind: 'wan' }, ids, stream.fork('links'))
  const network = simulatedNetwork({ time, random: stream.fork('network'), links }, { neighbours: 0 })
  const join = async (id: string): Promise<Peer> => {
    const transport = network.transport(id)
    await transport.start()
    for (const other of ids) await transport.learn(other, [`/simulated/${other}`])
    const own = stream.fork(id)
    const values = Float32Array.from({ length: LENGTH }, () => own.normal())
    const ports = { transport, clock: time, run: 'run', telemetry: { record() {} } }
    const components = { ...ports, others: () => peer.view, recheck() {}, reputation: new Reputation(time) }
    const mean = new FinalMean(components, { group: 'all', length: LENGTH })
    const peer = { id, mean, view: ids.filter(other => other !== id), values }
    await mean.start()
    return peer
  }
  const main = async () => {
    const peers = await Promise.all(ids.map(join))
    const forget = (gone: string, ms: number) => {
      time.schedule(time.now() + ms, () => {
        for (const peer of peers) peer.view = peer.view.filter(id => id !== gone)
      })
    }
    const take = async (peer: Peer) => {
      const outcome = await peer.mean.take(peer.values, never)
      peer.mean.stop()
      forget(peer.id, LEARNED.leave)
      return outcome
    }
    return await task({ peers, network, take, forget })
  }
  return await time.run(main())
}

test('all peers end with the mean, the same to the bit, although each leaves as soon as it has it', async t => {
  for (const ids of [
    ['a', 'b'],
    ['a', 'b', 'c', 'd', 'e'],
  ]) {
    await inSwarm(ids, async ({ peers, take }) => {
      const expected = meanVector(peers.map(({ values }) => values))
      for (const outcome of await Promise.all(peers.map(take))) t.like(outcome, { outcome: 'ok', peers: ids.length })
      for (const { values } of peers) t.deepEqual(values, peers[0]!.values)
      t.true(expected.every((value, i) => Math.abs(value - peers[0]!.values[i]!) < 1e-6))
    })
  }
})

test('a peer that dies after any number of bytes: the others still end with the same parameters', async t => {
  for (let bytes = 0; bytes < 6000; bytes += 250) {
    await inSwarm(['a', 'b', 'c', 'd'], async ({ peers, network, take, forget }) => {
      const [dead, ...survivors] = peers as [Peer, ...Peer[]]
      network.kill(dead.id, bytes)
      forget(dead.id, LEARNED.death)
      void dead.mean.take(dead.values, never)
      const outcomes = await Promise.all(survivors.map(take))
      dead.mean.stop()
      for (const { outcome } of outcomes) t.is(outcome, 'ok')
      for (const { values } of survivors) t.deepEqual(values, survivors[0]!.values, `after ${bytes} bytes`)
    })
  }
})

test('a peer that claims to have finished and sends nothing: the others take the mean without it', async t => {
  await inSwarm(['a', 'b', 'silent'], async ({ peers }) => {
    const honest = peers.slice(0, 2)
    const expected = meanVector(honest.map(({ values }) => values))
    const outcomes = await Promise.all(honest.map(({ mean, values }) => mean.take(values, never)))
    for (const outcome of outcomes) t.like(outcome, { outcome: 'ok', peers: 2 })
    for (const { values } of honest) t.true(expected.every((value, i) => Math.abs(value - values[i]!) < 1e-6))
    for (const { mean } of peers) mean.stop()
  })
})
