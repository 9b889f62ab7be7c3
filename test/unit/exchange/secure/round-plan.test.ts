import test from 'ava'
import {
  contributors,
  largeEnough,
  type Position,
  stepsOfTurn,
  weightOf,
} from '../../../../src/exchange/secure/round-plan.ts'
import { FINE_SCALE, RESOLUTION, Summands } from '../../../../src/exchange/secure/summands.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'

const USUAL = { fingerprint: 0, generation: 0, fresh: 1, remaining: -1, period: 20, share: 1 }
const sites = (key: keyof typeof USUAL, values: number[]): Position[] =>
  values.map((value, i) => ({
    ...USUAL,
    isFinished: false,
    awaitsSite: false,
    hasMoments: false,
    needsRange: false,
    peer: `${i}`,
    [key]: value,
  }))

test('unequal sites keep four in every sum, and make their last steps together', t => {
  for (let left of [
    [40, 80, 120, 160],
    [3, 75, 75, 1000],
    [1, 7, 500, 500, 501, 999],
  ]) {
    while (left.every(steps => steps > 0)) {
      const all = sites('remaining', left)
      const turn = all.map(own => stepsOfTurn(own, all))
      t.true(turn.filter(Boolean).length >= 4)
      left = left.map((steps, i) => steps - turn[i]!)
    }
    t.deepEqual(new Set(left), new Set([0]))
  }
})

test('sites without new steps do not fill a group', t => {
  t.deepEqual(contributors(sites('fresh', [5, 5, 5, 0, 0])), [])
  t.is(contributors(sites('fresh', [5, 5, 5, 1, 0])).length, 4)
  t.deepEqual(
    largeEnough(
      [
        [0, 1, 2, 3],
        [4, 5],
      ],
      [...'abcdefg'],
    ),
    [[...'abcdefg']],
  )
})

test('a weight is the share over the steps, within bounds', t => {
  const weights = (all: Position[]): number[] => all.map(({ peer }) => weightOf(peer, all))
  t.deepEqual(weights(sites('fresh', [1, 2, 4, 8])), [1, 0.5, 0.25, 0.125])
  t.deepEqual(weights(sites('share', [1, 1, 0, 1e9])), [0.5, 0.5, 0.5, 1])
  t.deepEqual(
    weights(sites('share', [5000, 2500, 700, 100])).map(each => Math.round(100 * each)),
    [100, 100, 70, 10],
  )
})

test('large weights, tiny changes and large statistics survive the fixed point; a large change does not fit', t => {
  const summands = new Summands(3, [
    { name: 'variance', shape: [1], part: '', shard: '', offset: 2, length: 1, statistic: true },
  ])
  const fixedPoint = { origin: Float32Array.of(792, 0, 1), scale: FINE_SCALE, members: 50 }
  const into = new Float32Array(summands.length)
  const encoded = (own: number[], weight: number): Float32Array => {
    t.true(summands.encode(Float32Array.from(own), weight, fixedPoint, into))
    return into.map(value => Math.round(value / RESOLUTION) * RESOLUTION)
  }
  const [a, b] = [encoded([792.0625, 2 ** -25, 3e7], 1), encoded([792.25, 2 ** -23, 6], 0.5)]
  const mean = a.map((value, i) => (value + b[i]!) / 2)
  t.deepEqual([...summands.decode(mean, fixedPoint)], [792.125, 2 ** -24, 2e7 + 2])
  t.false(summands.encode(Float32Array.of(793, 0, 1), 1, fixedPoint, into))
})

test('`secure` alone chooses an algorithm, and never replaces a named one', t => {
  const set = (key: string, value: string) => ({ key: `averaging.${key}`, value, from: key })
  const overrides = [set('secure', 'true')]
  for (const run of [parseSpecification('averaging: {secure: true}'), parseSpecification('', { overrides })])
    t.like(run.averaging, { algorithm: 'local-sgd', secure: true })
  t.throws(() => parseSpecification('averaging: {algorithm: sparse}', { overrides }), { message: /secure/ })
  t.like(parseSpecification('', { overrides: [...overrides, set('algorithm', 'moshpit')] }).averaging, {
    algorithm: 'moshpit',
    secure: true,
  })
})
