import test, { type ExecutionContext } from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { Reputation } from '../../../../src/core/mesh/reputation.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import { VirtualTime } from '../../../../src/core/time/virtual-time.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { createLinks } from '../../../../src/network/simulation/links.ts'
import { type SimulatedNetwork, simulatedNetwork } from '../../../../src/network/simulation/simulated-network.ts'
import { fetchCheckedState } from '../../../../src/peer/transfer/fetch-checked-state.ts'
import { serveState } from '../../../../src/peer/transfer/serve-state.ts'
import { serveWitness, WITNESS_PROTOCOL } from '../../../../src/peer/transfer/witnesses.ts'
import { LocalHost } from '../../../support/local-host.ts'

const { signal } = new AbortController()
const layout = layoutParameters(
  Array.from({ length: 3 }, (_, i) => ({ name: `t${i}`, shape: [5000], part: `blocks-${i}` })),
  3,
)
const shards = layout.shards.map(({ name }) => name)
const trained = Float32Array.from({ length: layout.length }, (_, i) => Math.sin(i))

/**
 * Joins a swarm of peers that differ little, of liars with random parameters who say that they made a billion steps, of busy ones, which
 * send no parameters, and of silent ones.
 */
function join(t: ExecutionContext, donors: readonly string[], canMeasure = true, overrides = {}) {
  const clock = new VirtualTime()
  const links = createLinks({ kind: 'uniform', latency: 20 }, [...donors, 'joiner'], random('links'))
  const network = simulatedNetwork({ time: clock, random: random('network'), links })
  return clock.run(joinOver(t, { network, clock }, donors, canMeasure, overrides), { outsiders: true })
}

async function joinOver(
  t: ExecutionContext,
  { network, clock }: { network: SimulatedNetwork; clock: VirtualTime },
  donors: readonly string[],
  canMeasure: boolean,
  overrides: object,
) {
  const start = async (id: string) => {
    const transport = network.transport(id)
    await transport.start()
    t.teardown(() => transport.stop())
    return transport
  }
  for (const [i, id] of donors.entries()) {
    const stream = random(id)
    const lies = id.startsWith('liar')
    const values = trained.map(value => (lies ? stream.normal() : value + 0.01 * stream.normal()))
    const parameters = new LocalHost(values, stream)
    parameters.step = lies ? 1e9 : 100 + i
    const transport = await start(id)
    const serving = { transport, parameters, layout, run: 'run', clock, ready: () => true }
    const reputation = new Reputation(clock)
    const ready = () => !id.startsWith('busy')
    await serveState({ ...serving, ready, reputation, progress: () => ({ tokens: 0, counts: {} }) })
    if (id.startsWith('silent')) await transport.handle(WITNESS_PROTOCOL.id, () => clock.sleep(1e6))
    else await serveWitness(serving)
  }
  const transport = await start('joiner')
  for (const id of donors) await transport.learn(id, [])
  const into = sharedFloats(layout.length)
  const distance = (values: Float32Array) => Math.hypot(...values.map((value, i) => value - trained[i]!))
  const measure = async (values: Float32Array) => (canMeasure ? distance(values) : undefined)
  const others = () => donors.map(peer => ({ peer, shards }))
  const components = { transport, clock, layout, run: 'run', candidates: () => donors, others, measure }
  const { step } = await fetchCheckedState({ ...components, ...overrides }, into, signal)
  return { step, isTrained: distance(into) < 10, seconds: clock.now() / 1000 }
}

test('one that claims a billion steps is not believed: others know better', async t => {
  for (const canMeasure of [true, false]) {
    const { step, isTrained } = await join(t, ['liar', 'a', 'b', 'c'], canMeasure)
    t.true(isTrained)
    t.true(step <= 103, `${step} steps`)
  }
})

test("of two peers that disagree, the loss on the joiner's data decides", async t => {
  for (const donors of [
    ['liar', 'a'],
    ['a', 'liar'],
  ]) {
    const { step, isTrained } = await join(t, donors)
    t.true(isTrained)
    t.true(step <= 101, `${step} steps`)
  }
})

test('two liars among five peers change nothing', async t => {
  const { step, isTrained } = await join(t, ['liar 1', 'liar 2', 'a', 'b', 'c'])
  t.true(isTrained)
  t.true(step <= 104, `${step} steps`)
})

test('a site with distinct data follows the witnesses, though its loss prefers the liar', async t => {
  const measure = async (values: Float32Array) => -Math.hypot(...values.map((value, i) => value - trained[i]!))
  for (const hasDistinctData of [true, false])
    t.is((await join(t, ['liar', 'a', 'b', 'c'], true, { measure, hasDistinctData })).isTrained, hasDistinctData)
})

test('a single donor is believed', async t => {
  const { step, isTrained } = await join(t, ['a'])
  t.deepEqual({ step, isTrained }, { step: 100, isTrained: true })
})

test('a joiner waits neither for a busy donor where another is free, nor for the last witnesses', async t => {
  const busy = ['liar', 'busy 1', 'busy 2', 'busy 3', 'a']
  const silent = ['a', 'liar 1', 'liar 2', 'liar 3', 'b', 'c', 'd', 'silent 1', 'silent 2']
  for (const donors of [busy, silent]) {
    const { isTrained, seconds } = await join(t, donors)
    t.true(isTrained)
    t.true(seconds < 3, `${seconds} s`)
  }
})
