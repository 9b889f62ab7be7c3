import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { Reputation } from '../../../../src/core/mesh/reputation.ts'
import { VirtualTime } from '../../../../src/core/time/virtual-time.ts'
import { createAverager } from '../../../../src/exchange/algorithms/registry.ts'
import { deriveTransport } from '../../../../src/network/derived-transport.ts'
import { createLinks } from '../../../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../../../src/network/simulation/simulated-network.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { deriveChannel } from '../../../support/derive-channel.ts'
import { LocalHost } from '../../../support/local-host.ts'

/** Site a sends `bytesPerMs`, and all others are fast. */
function sitesOf(averaging: object, length: number, bytesPerMs = Infinity) {
  const [time, ids, present, warnings] = [new VirtualTime(), [...'abcd'], [] as string[], [] as string[]]
  const links = createLinks({ kind: 'uniform', latency: 5, up: 1000, down: 1000 }, ids, random('links'))
  const network = simulatedNetwork({ time, random: random('network'), links })
  async function* slowly(chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>) {
    for await (const chunk of chunks) {
      await time.sleep(chunk.length / bytesPerMs)
      yield chunk
    }
  }
  const join = async (id: string, values: Float32Array = new Float32Array(length).fill(1)) => {
    const fast = network.transport(id)
    await fast.start()
    for (const other of ids) await fast.learn(other, [`/simulated/${other}`])
    const slow = deriveTransport(fast, {
      async open(...args) {
        const channel = await fast.open(...args)
        return deriveChannel(channel, { sendBulk: (chunks, signal) => channel.sendBulk(slowly(chunks), signal) })
      },
    })
    const [host, others] = [new LocalHost(values, random(id)), () => present.filter(each => each !== id)]
    const averager = createAverager(parseSpecification(JSON.stringify({ averaging })).averaging)({
      ...{ transport: id === 'a' ? slow : fast, clock: time, run: 'run', random: random(id) },
      ...{ partners: others, training: others, shardsOf: () => ['all'], regionOf: () => undefined, progress: () => 0 },
      parameters: {
        allocate: count => host.allocate(count),
        snapshot: async (_, into) => ({ step: 0, done: into.set(host.values) }),
        apply: async (_, delta) => ({
          step: 0,
          done: host.values.set(host.values.map((value, i) => value + delta[i]!)),
        }),
      },
      shards: [{ name: 'all', offset: 0, length }],
      recheck() {},
      reputation: new Reputation(time),
      telemetry: { record: event => void (event.type === 'warning' && warnings.push(event.message)) },
    })
    await averager.start()
    present.push(id)
    const train = () => {
      host.values[0]! += 0.125
      return averager.exchange('all')
    }
    return { values: host.values, averager, train }
  }
  return { time, join, warnings }
}

test('a round that takes many timeouts on one slow link succeeds, and nobody is accused', async t => {
  const { time, join, warnings } = sitesOf({ algorithm: 'local-sgd', codec: 'float32', timeout: 10 }, 1e6, 64)
  const main = async () => Promise.all((await Promise.all([...'abcd'].map(id => join(id)))).map(site => site.train()))
  t.deepEqual(await time.run(main()), ['ok', 'ok', 'ok', 'ok'])
  t.true(time.now() > 80_000)
  t.deepEqual(warnings, [])
})

test('a trickle does not prolong a round', async t => {
  const { time, join } = sitesOf({ algorithm: 'local-sgd', codec: 'float32', timeout: 10 }, 1e6, 2)
  const main = async () => Promise.all((await Promise.all([...'ab'].map(id => join(id)))).map(site => site.train()))
  t.false((await time.run(main())).includes('ok'))
  t.true(time.now() < 20_000)
})

/** The first parameter after so many outer steps of 0.7 with a momentum of 0.9. */
const afterRounds = (rounds: number): number =>
  rounds === 0 ? 1 : afterRounds(rounds - 1) + 0.7 * 0.125 * (1 + 9 * (1 - 0.9 ** rounds))

for (const [name, wire] of Object.entries({ float32: {}, int8: { codec: 'int8' }, 'top-k': { compressor: 'top-k' } })) {
  const averaging = { algorithm: 'diloco', outerMomentum: 0.9, ...wire }

  test(`DiLoCo with ${name}: a joiner gets the outer momentum, and the others keep it`, async t => {
    const { time, join } = sitesOf(averaging, 4096)
    const main = async () => {
      const sites = [await join('c'), await join('d')]
      for (let round = 0; round < 5; round++) {
        if (round === 3)
          sites.push(await join('a', sites[0]!.values.slice()), await join('b', sites[0]!.values.slice()))
        await Promise.all(sites.map(site => site.train()))
      }
      return sites
    }
    for (const { values } of await time.run(main()))
      t.true(Math.abs(values[0]! - afterRounds(5)) < 0.01, `${values[0]}`)
  })
}
