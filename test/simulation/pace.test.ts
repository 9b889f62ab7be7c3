import test from 'ava'
import { random } from '../../src/core/math/random.ts'
import { Reputation } from '../../src/core/mesh/reputation.ts'
import { VirtualTime } from '../../src/core/time/virtual-time.ts'
import { type ParameterHost, type Stamp, sharedFloats } from '../../src/core/vectors/parameters.ts'
import { pairwiseGossip } from '../../src/exchange/algorithms/pairwise-gossip.ts'
import type { Links } from '../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../src/network/simulation/simulated-network.ts'

/** Parameters that do not change; writes wait for the end of the step, as a trainer's do. */
class SteppingHost implements ParameterHost {
  step = 0
  readonly #boundary: (() => void)[] = []

  finishStep(): void {
    this.step += 1
    for (const run of this.#boundary.splice(0)) run()
  }

  allocate(length: number): Float32Array<SharedArrayBuffer> {
    return sharedFloats(length)
  }

  async snapshot(): Promise<Stamp> {
    return { step: this.step }
  }

  apply(): Promise<Stamp> {
    return new Promise(resolve => this.#boundary.push(() => resolve({ step: this.step })))
  }
}

/** A fortieth of a small GPT, on links of a fortieth: both take as long, and the test less. */
const SCALE = 1 / 40
const VALUES = 1_000_000 * SCALE
const STEP_MS = 130
const STEPS = 600
/** Bytes a millisecond. */
const MEGABIT = 125 * SCALE

/** What 4 peers do by themselves, each on a link of so many megabits a second. */
async function gossip(megabits: (peer: number) => number, latency: number) {
  const time = new VirtualTime()
  const stream = random('pace')
  const ids = Array.from({ length: 4 }, (_, i) => `peer-${i}`)
  const bandwidth = (id: string) => MEGABIT * megabits(ids.indexOf(id))
  const links: Links = {
    bandwidth: id => ({ up: bandwidth(id), down: bandwidth(id) }),
    ...{ limit: () => Infinity, latency: () => latency, region: () => 0, jitter: 0, loss: 0 },
  }
  const network = simulatedNetwork({ time, random: stream.fork('network'), links })
  const peers = ids.map(id => {
    const others = () => ids.filter(other => other !== id)
    const [host, transport] = [new SteppingHost(), network.transport(id)]
    const averager = pairwiseGossip({ aggregation: 'mean', timeout: 46 })({
      ...{ transport, parameters: host, run: 'run', clock: time, random: stream.fork(id) },
      shards: [{ name: 'all', offset: 0, length: VALUES }],
      ...{ partners: others, training: others, shardsOf: () => [], regionOf: () => undefined, progress: () => 0 },
      recheck: () => {},
      reputation: new Reputation(time),
      telemetry: { record: () => {} },
    })
    return { id, host, transport, averager, steps: stream.fork(`${id} steps`) }
  })
  await time.run(
    (async function train() {
      for (const { transport, averager } of peers) {
        await transport.start()
        await averager.start()
      }
      await Promise.all(
        peers.map(async ({ host, averager, steps }) => {
          while (host.step < STEPS) {
            await time.sleep(STEP_MS * (0.8 + 0.4 * steps.next()))
            host.finishStep()
            averager.onStep(host.step)
          }
        }),
      )
    })(),
  )
  return peers.map(({ id, averager: { counters } }) => ({
    /** Local steps for each exchange, initiated or answered. */
    every: STEPS / (counters.ok + counters.served),
    /** Share of the link in use, of both directions. */
    use: (counters.bytesSent + counters.bytesReceived) / (2 * bandwidth(id) * STEP_MS * STEPS),
    failed: counters.failed,
    staleness: counters.staleness.reduce((sum, steps) => sum + steps, 0) / counters.staleness.length,
  }))
}

const mean = (values: readonly number[]) => values.reduce((sum, value) => sum + value, 0) / values.length

for (const [megabits, latency, most] of [
  [1000, 0.2, 5],
  [100, 50, 12],
  [10, 50, 45],
  [1, 50, 300],
] as const) {
  test(`exchanges find their pace on links of ${megabits} Mb/s and ${latency} ms`, async t => {
    const peers = await gossip(() => megabits, latency)
    const [every, use] = [mean(peers.map(peer => peer.every)), mean(peers.map(peer => peer.use))]
    const staleness = mean(peers.map(peer => peer.staleness))
    t.log(
      `every ${every.toPrecision(2)} steps, ${staleness.toPrecision(2)} steps late, ${Math.round(100 * use)}% of the link`,
    )
    t.true(every < most, `every ${every} steps`)
    t.true(use < 0.9, `${use} of the link`)
    for (const { failed } of peers) {
      // A peer whose offer crossed with another and was withdrawn is refused for a moment.
      const { busy: _, 'no-partner': __, ...others } = failed
      t.deepEqual(others, {})
    }
  })
}

test('a peer on a slow link hardly slows the exchanges of the others down', async t => {
  const peers = await gossip(peer => (peer === 0 ? 2 : 1000), 5)
  t.log(peers.map(({ every, use }) => `every ${every.toPrecision(2)} steps, ${Math.round(100 * use)}%`))
  for (const { every } of peers.slice(1)) t.true(every < 20, `every ${every} steps`)
})
