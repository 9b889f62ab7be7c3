import test from 'ava'
import { meanVector, rootMeanSquare } from '../../../../src/core/vectors/vector.ts'
import { planSums } from '../../../../src/exchange/power-sgd/ranks.ts'
import { fillWithNoise, STEP_MS, summingSites } from '../../../support/summing-sites.ts'

const errorOf = (values: Float32Array, expected: Float32Array): number =>
  rootMeanSquare(values.map((value, i) => value - expected[i]!)) / rootMeanSquare(expected)

/** The fifth step, when links are measured and scales have settled. */
async function steady(init: Parameters<typeof summingSites>[0]) {
  const { step } = await summingSites(init)
  for (let i = 0; i < 4; i++) await step(fillWithNoise)
  return await step(fillWithNoise)
}

for (const size of [1e-9, 1, 1e6])
  test.serial(`the first sum finds the scale of gradients near ${size}`, async t => {
    const { step, length } = await summingSites({ rank: 'dense' })
    const own = [0, 1, 2, 3].map(site => fillWithNoise(new Float32Array(length), site).map(value => size * value))
    for (const { mean } of await step((gradient, site) => gradient.set(own[site]!)))
      t.true(errorOf(mean, meanVector(own)) < 0.03)
  })

test.serial('sites count by their shares, and full ranges do not overflow', async t => {
  const { step } = await summingSites({ rank: 'dense', share: site => [1, 3, 2, 2][site]! })
  const [first] = await step((gradient, site) => gradient.fill(site === 2 ? -1 : 1))
  t.true(first!.mean.every(value => Math.abs(value - 0.5) < 0.02))
  const [clipped] = await step(gradient => gradient.fill(-1000))
  t.true(clipped!.mean.every(value => value < -1.1 && value > -1.3))
})

test.serial('a mean of low rank is found at once, in the same bits with and without SIMD', async t => {
  const { step, length } = await summingSites({ rank: 5, shapes: [[37, 55]], hasSimd: site => site < 2 })
  const own = [0, 1, 2, 3].map(site => {
    const factors = fillWithNoise(new Float32Array(92), site)
    return Float32Array.from({ length }, (_, i) => factors[i % 55]! * factors[55 + Math.floor(i / 55)]!)
  })
  for (let i = 0; i < 4; i++) {
    const all = await step((gradient, site) => gradient.set(own[site]!))
    t.true(errorOf(all[0]!.mean, meanVector(own)) < 0.35)
    t.deepEqual(all[3]!.mean, all[0]!.mean)
  }
})

test.serial('what a rank leaves out comes in later steps', async t => {
  const { step, length } = await summingSites({ rank: 4, shapes: [[8, 64]] })
  const own = fillWithNoise(new Float32Array(length), 1)
  const means: Float32Array[] = []
  for (let i = 0; i < 16; i++) means.push((await step(gradient => gradient.set(own)))[0]!.mean.slice())
  t.true(errorOf(means[0]!, own) > 0.5)
  t.true(errorOf(meanVector(means), own) < 0.2)
})

test.serial('the rank follows the link, from a floor up to whole gradients', async t => {
  const at = async (megabits: number) => {
    const link = () => ({ up: megabits, down: megabits })
    const { sent, ms } = (await steady({ shapes: [[256, 512]], link, latency: 40 }))[0]!
    return { bytes: sent / (256 * 512), ms }
  }
  const [slowest, slow, fast] = [await at(0.1), await at(0.6), await at(100)]
  t.log(slowest, slow, fast)
  t.true(slowest.bytes > 0.27 && slowest.bytes < 0.33)
  t.true(slow.ms > 0.8 * STEP_MS && slow.ms < 1.2 * STEP_MS)
  t.true(fast.bytes > 3 && fast.bytes < 3.1)
})

for (const direction of ['up', 'down'])
  test.serial(`a site with a weak ${direction}link owns no slice`, async t => {
    const link = (site: number) => ({ up: 20, down: 20, ...(site === 1 && { [direction]: 1 }) })
    const all = await steady({ rank: 'dense', shapes: [[256, 512]], link })
    t.deepEqual(
      all.map(({ sent }) => (sent / all[1]!.sent).toFixed(1)),
      ['1.7', '1.0', '1.7', '1.7'],
    )
  })

test.serial('parameters that have drifted are averaged, and equal ones are not sent', async t => {
  const { time, sites, length } = await summingSites({ shapes: [[64, 64]] })
  const exchange = () => time.run(Promise.all(sites.map(({ averager }) => averager.exchange())))
  for (const { values, site } of sites) values.fill(800 + site / 1024)
  for (let i = 0; i < 3; i++) await exchange()
  for (const { values } of sites) t.true(values.every(value => value === 800 + 1.5 / 1024))
  const { counters } = sites[0]!.averager
  const { bytesSent } = counters
  await exchange()
  t.true(counters.bytesSent - bytesSent < length)
})

test('on the slowest link, a head keeps its rank beside many LoRA matrices', t => {
  const matrices = [{ rows: 77, columns: 384 }, ...Array(12).fill({ rows: 8, columns: 384 })]
  t.deepEqual(planSums(matrices, { rank: 'auto', bytes: 1, lightest: 1 / 6 }).ranks, [32, ...Array(12).fill(4)])
})

test.serial('zeros give no cover', async t => {
  for (const [sites, expected] of [
    [4, 0],
    [5, 1],
  ] as const) {
    const { step } = await summingSites({ rank: 'dense', sites })
    for (const { mean } of await step((gradient, site) => gradient.fill(site === 1 ? 0 : 1)))
      t.true(mean.every(value => Math.abs(value - expected) < 0.05))
  }
})

test.serial('only equal names are summed, and a site that left out an update is in step again at once', async t => {
  const { sites, time } = await summingSites({ rank: 'dense' })
  const [body, head] = [
    { place: 0, tensors: 2 ** 32 - 1 },
    { place: 1, tensors: 7 },
  ]
  const sums = async ({ averager, gradient, site }: (typeof sites)[number]) => {
    const outcomes: unknown[] = []
    // The first site leaves out its body in step 1, and its head in step 2.
    for (const name of site === 0 ? [{ ...head, place: 0 }, body, body] : [body, body, head, body])
      await averager.reduceGradient(gradient.fill(1), 100, new AbortController().signal, {
        name,
        onOutcome: ({ isSkipped, contributors }) => outcomes.push(isSkipped ? 'skip' : contributors.length),
      })
    return outcomes
  }
  t.deepEqual(await time.run(Promise.all(sites.map(sums))), [['skip', 4, 4], ...Array(3).fill(['skip', 4, 'skip', 4])])
})
