import { sumOfSquares } from '../../src/core/vectors/vector.ts'
import { codeMeans, sumsLength } from '../../src/exchange/sparse/moment-sums.ts'
import type { Range } from '../../src/exchange/sparse/ranges.ts'
import { quotasOf } from '../../src/exchange/sparse/selection.ts'
import type { DeclareTest } from '../support/prerequisites.ts'
import { type Implementation, sparseSite, type TestTensor } from '../support/sparse-site.ts'
import { noise } from '../support/sparse-updates.ts'

const tensor = (name: string, ...shape: number[]): TestTensor => ({ name, shape, dtype: 'float32' })

/** It has two ranges, which cut a matrix. Some tensors have one shape, and the long vector's last row is incomplete. */
const MODEL = [
  ...[0, 1].flatMap(i => [tensor(`a${i}`, 4, 300), tensor(`b${i}`, 300, 4), tensor(`bias${i}`, 70)]),
  tensor('matrix', 500, 500),
  tensor('kernel', 8, 4, 3, 3),
  tensor('vector', 20_000),
  { ...tensor('mean', 30), statistic: true },
]
const lengthOf = (model: readonly TestTensor[]) =>
  model.reduce((sum, { shape }) => sum + shape.reduce((a, b) => a * b), 0)
const LENGTH = lengthOf(MODEL)
const TRAINED = LENGTH - 30
const START = noise(LENGTH, 'start', 0.1)

const plus = (a: Float32Array, b: Float32Array, scale = 1) => a.map((value, i) => value + scale * b[i]!)
const normOf = (values: Float32Array) => Math.sqrt(sumOfSquares(values))
const errorOf = (found: ArrayLike<number>, expected: ArrayLike<number>) =>
  normOf(plus(Float32Array.from(found), Float32Array.from(expected), -1)) / normOf(Float32Array.from(expected))
const ofTensors = <T>({ tensors }: Range, value: (i: number) => T) => tensors.map((_, i) => value(i))
const changeOf = (seed: string, size = 1e-3) => noise(LENGTH, seed, size).fill(0, TRAINED)

/** Noise, with a part that repeats along the rows of each matrix, and so gives it a clear leading direction. */
function structured(seed: string): Float32Array {
  const pattern = noise(100, 'pattern', 1e-3)
  return noise(LENGTH, seed, 1e-3).map((value, i) => value + pattern[i % 4]! + 1e-3)
}

/** Three updates with all features. The second hears directions, and the third hears them for only some matrices. */
async function play(implementation: Implementation) {
  const site = await sparseSite(implementation, MODEL, START)
  const trace: Record<string, ArrayLike<number>>[] = []
  let heard: Int8Array[][] = site.ranges.map(() => [])
  for (const round of [0, 1, 2]) {
    await site.train(structured(`own ${round}`))
    await site.write(
      'second',
      changeOf(`second ${round}`).map(value => value ** 2),
    )
    const rates = (range: Range) => ofTensors(range, i => (range.matrices.includes(i) ? 2 + i / 4 : 1))
    const found = await site.publish(
      range => ({
        rates: rates(range).map(rate => ({ rate, leading: Math.sqrt(rate) })),
        heard: heard[range.index]!,
        proposes: true,
      }),
      1 / 2,
    )
    heard = found.map(({ directions }) => [round === 0 ? directions : directions.slice().fill(0, 0, 304)])
    await site.receive(structured(`other ${round}`), 0.1)
    await site.receive(structured(`third ${round}`), 0.001)
    await site.each(range => {
      const means = noise(sumsLength(range), 'means', 2e-3).map(value => 1e-7 + value ** 2)
      return site.work.mixMoments(range, [codeMeans(means)])
    })
    await site.rebase(range => ({
      discounts: ofTensors(range, i => (i % 3) / 2),
      retained: rates(range).map(rate => 1 / rate),
    }))
    // An implementation may report what was discounted only when the next update begins.
    await site.each(range => site.work.exclusively(range, async () => {}))
    const sums = site.measured.flat()
    trace.push({
      entries: site.dense(found),
      norms: found.map(({ norm }) => norm),
      squares: found.map(({ squares }) => squares),
      statistics: found.flatMap(({ statistics }) => [...statistics]),
      sketches: found.flatMap(({ sketches }) =>
        [...sketches].flatMap(byte => [...byte.toString(2).padStart(8, '0')].map(Number)),
      ),
      directions: found.flatMap(({ directions }) => [...directions]),
      sums: found.flatMap(({ sums }) => [...sums].map(code => 2 ** (code / 3 - 50))),
      second: await site.read('second'),
      moved: plus(await site.read('parameters'), START, -1),
      changed: sums.map(({ changed }) => changed),
      sent: sums.map(({ sent }) => sent),
      owed: sums.map(({ owed }) => owed),
      sizes: sums.flatMap(({ owedSize, freshSize }) => [owedSize, freshSize]),
    })
  }
  return trace
}

/**
 * The relative errors that rounding may cause. An entry at a threshold, or a bit of a sketch, may fall on either side,
 * which changes what is sent then and later.
 */
const TOLERANCE: Record<string, number> = { entries: 0.15, sketches: 0.05, moved: 0.02, sent: 0.01, owed: 0.01 }

/** The cases that every `SparseWork` must pass. @param reference the implementation whose results it must match */
export function sparseWorkSuite(
  test: DeclareTest,
  name: string,
  implementation: Implementation,
  reference: Implementation,
): void {
  const open = () => sparseSite(implementation, MODEL, START)
  const retainsAll = (range: Range) => ({ retained: ofTensors(range, () => 1) })

  test(`${name}: updates with rates, directions, discounts and moments match the reference`, async t => {
    const [found, expected] = [await play(implementation), await play(reference)]
    for (const [round, results] of expected.entries())
      for (const [key, values] of Object.entries(results)) {
        const error = errorOf(found[round]![key]!, values)
        t.true(error < (TOLERANCE[key] ?? 0.005), `${key} of round ${round}: ${error}`)
      }
  })

  test(`${name}: what is not sent stays unsent, and steps after the snapshot are preserved`, async t => {
    const site = await open()
    const [before, after] = [changeOf('before'), changeOf('after')]
    await site.train(before)
    await site.publish(() => ({}))
    await site.train(after)
    await site.rebase(retainsAll)
    t.true(errorOf(plus(site.shared, START, -1), before) > 0.5)
    t.true(errorOf(plus(await site.read('parameters'), START, -1), plus(before, after)) < 0.005)
    const squares = (await site.publish(() => ({}))).reduce((sum, each) => sum + each.squares, 0)
    t.true(Math.abs(squares / sumOfSquares(after) - 1) < 1e-3)
  })

  test(`${name}: changes below the resolution of the unsent change add up`, async t => {
    const [length, rounds, small] = [4096, 32, 2 ** -10]
    let round = 0
    const dither = () => (round + 1 / 2) / rounds
    const site = await sparseSite(implementation, [tensor('w', 64, 64)], new Float32Array(length), dither)
    const learn = async (change: number) => {
      await site.train(new Float32Array(length).fill(change))
      await site.publish(() => ({ density: 1 / length }))
      await site.rebase(retainsAll)
      return (await site.read('parameters')).toSorted()[length / 2]!
    }
    t.is(await learn(1), 1)
    // Each is an eighth of the distance from 1 to the next bfloat16, so any fixed rounding loses or inflates all of them.
    let median = 0
    for (; round < rounds; round++) median = await learn(small)
    t.is(median, 1 + rounds * small)
  })

  test(`${name}: a trainer that retains nothing ends on the exact shared model, statistics included`, async t => {
    const site = await sparseSite(implementation, MODEL, START)
    await site.publish(() => ({}))
    await site.receive(changeOf('other'), 0.2)
    await site.receive(changeOf('third'), 0.2)
    site.shared.fill(0.25, TRAINED)
    await site.rebase()
    const parameters = await site.read('parameters')
    t.true(parameters.every((value, i) => Math.abs(value - site.shared[i]!) < 4e-8))
    t.true(errorOf(parameters, START) > 1e-3)
  })

  test(`${name}: updates without a snapshot are added, and the trainer keeps all of its change`, async t => {
    const site = await open()
    await site.train(changeOf('own'))
    await site.receive(changeOf('other'), 0.2)
    await site.rebase()
    t.true(errorOf(plus(await site.read('parameters'), site.shared, -1), changeOf('own')) < 1e-4)
  })

  test(`${name}: other sites' updates are taken off the unsent change, but never beyond zero`, async t => {
    const site = await open()
    const own = changeOf('own')
    await site.train(own)
    await site.publish(() => ({ density: 1 / 4096 }))
    const large = own.map((value, i) => (i % 2 ? -1 : 1) * Math.sign(value) * 0.01)
    for (const _ of [0, 1]) await site.receive(large, 1)
    await site.rebase(range => ({ ...retainsAll(range), discounts: ofTensors(range, () => 1) }))
    const unsent = plus(await site.read('parameters'), site.shared, -1)
    const inMatrix = (values: Float32Array) => values.subarray(10_000, 100_000)
    const opposed = own.map((value, i) => (i % 2) * value)
    t.true(errorOf(inMatrix(unsent), inMatrix(opposed)) < 0.1)
  })

  test(`${name}: equal values do not exceed a tensor's quota`, async t => {
    const site = await sparseSite(implementation, MODEL, new Float32Array(LENGTH))
    await site.train(new Float32Array(LENGTH).fill(1))
    const found = await site.publish(() => ({ density: 0.1 }))
    t.deepEqual(
      found.map(({ chunks }) => chunks.reduce((sum, { count }) => sum + count, 0)),
      site.ranges.map(range =>
        quotasOf(range, 0.1).reduce((sum, { most }, i) => {
          const { start, end } = range.tensors[i]!
          return sum + Math.min(most, end - start)
        }, 0),
      ),
    )
  })

  test(`${name}: a block that has diverged is left out`, async t => {
    const site = await open()
    await site.train(changeOf('own').fill(Number.NaN, 0, 1).fill(1e20, 1200, 1201))
    const found = await site.publish(range => ({ rates: ofTensors(range, () => ({ rate: 2, leading: 1 })) }))
    const entries = site.dense(found)
    t.is(sumOfSquares(entries.subarray(0, 2400)), 0)
    t.true(sumOfSquares(entries.subarray(2400, 4940)) > 0 && found[0]!.squares < 1)
  })

  test(`${name}: a model in 16 bits does not publish its rounding as its own change`, async t => {
    const types = ['bfloat16', 'float32', 'float16'] as const
    const model = MODEL.map((each, i) => ({ ...each, dtype: types[i % 3]! }))
    const site = await sparseSite(implementation, model, START)
    await site.publish(() => ({}))
    await site.receive(changeOf('other', 1e-4), 0.2)
    await site.rebase()
    t.true(errorOf(await site.read('parameters'), site.shared) < 0.003)
    const found = await site.publish(() => ({}))
    // Only the addition in float32 rounds, by far less than the 1e-2 that 16 bits leave of this model.
    t.true(found.every(({ squares }) => squares < 1e-9))
  })

  test(`${name}: the final flush delivers the unsent change, times its factors`, async t => {
    const site = await open()
    const own = changeOf('own')
    await site.train(own)
    const rest = plus(own, site.dense(await site.publish(() => ({}))), -1)
    await site.rebase(retainsAll)
    let flushed = site.dense(await site.flush(1 / 2))
    for (let i = 0; i < 9; i++) flushed = plus(flushed, site.dense(await site.flush()))
    t.true(errorOf(plus(flushed, flushed), rest) < 0.05)
  })

  test(`${name}: after a reset nothing is unsent, and changes count from the new shared model`, async t => {
    const site = await open()
    await site.train(changeOf('own'))
    await site.publish(() => ({}))
    await site.rebase()
    site.shared.set(noise(LENGTH, 'another model'))
    await site.write('parameters', site.shared)
    site.work.forget()
    t.is(sumOfSquares(site.dense(await site.publish(() => ({})))), 0)
  })
}
