import test from 'ava'
import { sharedFloats } from '../../../../src/core/parameters.ts'
import { random } from '../../../../src/core/random.ts'
import { Reputation } from '../../../../src/core/reputation.ts'
import { VirtualTime } from '../../../../src/core/virtual-time.ts'
import type { AveragerComponents } from '../../../../src/exchange/averager.ts'
import { CommonMean } from '../../../../src/exchange/secure/common-mean.ts'
import { SecureAverager } from '../../../../src/exchange/secure/secure-averager.ts'
import { createLinks } from '../../../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../../../src/network/simulation/simulated-network.ts'

const IDS = [...'abcd']
const USUAL = { mean: 800, generation: 9, change: 0.25 }

/** The one parameter of each of four sites after a round, where the last site departs from the others. */
async function afterRound(last: Partial<typeof USUAL>): Promise<number[]> {
  const time = new VirtualTime()
  const links = createLinks({ kind: 'lan' }, IDS, random('links'))
  const network = simulatedNetwork({ time, random: random('network'), links })
  const site = async (id: string): Promise<number> => {
    const { mean, generation, change } = { ...USUAL, ...(id === 'd' && last) }
    let value = mean + change
    const [commonMean, transport] = [new CommonMean(), network.transport(id)]
    commonMean.set(Float32Array.of(mean), { generation, step: 0 })
    const components: Partial<AveragerComponents> = {
      ...{ transport, commonMean, clock: time, run: 'run', reputation: new Reputation(time) },
      telemetry: { record() {} },
      shards: [{ name: 'all', offset: 0, length: 1 }],
      partners: () => IDS.filter(other => other !== id),
      parameters: {
        allocate: sharedFloats,
        async snapshot(_, into) {
          into[0] = value
          return { step: 0 }
        },
        async apply(_, delta) {
          value += delta[0]!
          return { step: 1 }
        },
      },
    }
    const averager = new SecureAverager(components as AveragerComponents, { every: 1, timeout: 60 })
    await transport.start()
    await averager.start()
    averager.onStep(1)
    await averager.exchange()
    return value
  }
  return await time.run(Promise.all(IDS.map(site)))
}

for (const [title, last, expected] of [
  ['weights may be beyond the range of a sum', {}, 800.25],
  ['one large change widens the range for all', { change: 100.25 }, 825.25],
  ['a returning site adds its change, and not its old parameters', { mean: 700, generation: 2, change: 1.25 }, 800.5],
  ['the means of two groups are averaged', { mean: 804 }, 801.25],
] as const)
  test(title, async t => t.deepEqual(await afterRound(last), Array(4).fill(expected)))
