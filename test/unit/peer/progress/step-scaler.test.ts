import test from 'ava'
import { adamw } from '../../../../src/compute/optim/adamw.ts'
import { clipping } from '../../../../src/compute/optim/clip.ts'
import { poolingAt } from '../../../../src/compute/optim/pooling.ts'
import { random } from '../../../../src/core/math/random.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import { ALONE } from '../../../../src/core/model/step-scaling.ts'
import { createArena } from '../../../../src/core/vectors/arena.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { Disclosure } from '../../../../src/peer/disclosure/disclosure.ts'
import { StepScaler } from '../../../../src/peer/progress/step-scaler.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'

const MASKED = 'averaging: {algorithm: all-reduce, secure: true}'

/** A site whose gradients have the norm `own`, beside sites that claim these. */
function site(
  own: number,
  claims: (number | null)[],
  {
    yaml = 'averaging: {secondMoment: pooled}',
    isPrivate = false,
    shareMetrics = true,
    weight = 1,
    proven = Infinity,
  } = {},
) {
  const sites = claims.map((gradientNorm, peer) => ({ peer, report: { gradientNorm, plan: { weight: 1 } } }))
  let scaling = ALONE
  const scaler = new StepScaler(
    {
      trainer: {
        scaleSteps(given) {
          scaling = given
        },
      },
      plan: { pace: { mode: 'paced', sites: 'needed' }, weight, isOwnLoop: false },
      roster: { sites, followed: () => sites, isPresent: () => true, isApart: () => false } as never,
      disclosure: new Disclosure({ trainer: { description: {}, notes: { isPrivate } } } as never, {
        shareMetrics,
      }),
      reputation: { isProven: peer => Number(peer) < proven },
    },
    parseSpecification(`sites: {}\n${yaml}`),
  )
  for (const norm of [own, own, 1000 * own]) scaler.onStep(norm)
  const clipped = (norm = own) => Number((norm * clipping(Float32Array.of(norm), 1, scaling.norms).scale).toFixed(6))
  return { ...scaling, claim: scaler.claim, clipped }
}

test('sites scale their gradients alike, and a spike is cut off', t => {
  t.deepEqual([site(4, [4, 4, 12]).clipped(), site(12, [4, 4, 4]).clipped()], [1, 3])
  t.is(site(4, [4, 4, 12]).clipped(4000), 2)
})

test('a lone site and a summed gradient are clipped to the limit', t => {
  for (const each of [site(12, []), site(12, [4], { yaml: 'averaging: {algorithm: all-reduce}' })])
    t.deepEqual([each.clipped(), each.pooledSites], [1, 1])
})

test('false norms change nothing as a minority, and at most tenfold as a majority', t => {
  t.deepEqual(
    [
      [50, 1e30],
      [1e30, 1e30],
      [1e-30, 1e-30],
    ].map(claims => site(50, claims).clipped()),
    [1, 0.1, 10],
  )
})

test('no norm leaves a masked or private site', t => {
  t.deepEqual(
    [{}, { yaml: MASKED }, { isPrivate: true }].map(init => site(12, [4], init).claim),
    [12, undefined, null],
  )
  const readings = (['gradient', 'rate'] as const).map(measure => ({ measure, of: '', value: 1, ceiling: 1 }))
  const masked = new Disclosure({ trainer: { description: {} } } as never, {}, true)
  t.deepEqual(masked.vitals({ readings } as never).readings, readings.slice(1))
})

test('without a common norm only spikes are cut off, unless SGD or noise needs the limit', t => {
  const cases = [{ shareMetrics: false }, { shareMetrics: false, yaml: 'optimizer: {kind: sgd}' }, { isPrivate: true }]
  t.deepEqual(
    cases.map(init => site(12, [null], init).clipped(100)),
    [24, 1, 1],
  )
})

test('sites are pooled by their weights, once they have averaged', t => {
  const cases = [{}, { weight: 3 }, { proven: 1 }, { yaml: '' }]
  t.deepEqual(
    cases.map(init => site(1, [1, 1, 1], init).pooledSites),
    [4, 3, 2, 1],
  )
})

test('from step 20, the second moment of noise is that of the pooled batch, with and without SIMD', async t => {
  const [arena, length] = [createArena(), 1003]
  const optimizer = adamw({ beta2: 0.999 })(layoutParameters([{ name: 'w', shape: [length], part: 'all' }]))
  const secondMoments = async (allocate: typeof sharedFloats) => {
    const [w, g, m, v] = [0, 0, 0, 0].map(() => allocate(length))
    const [stream, means] = [random(1), [0]]
    for (let step = 1; step <= 60; step++) {
      g!.set(g!.map(() => stream.normal()))
      await optimizer.update(w!, g!, [m!, v!], 0.01, step - 1, 1, poolingAt(step, 4))
      means.push(v!.reduce((sum, each) => sum + each) / length / (1 - 0.999 ** step))
    }
    return means
  }
  const means = await secondMoments(sharedFloats)
  t.deepEqual(
    [19, 20, 60].map(step => means[step]!.toFixed(1)),
    ['1.0', '0.3', '0.3'],
  )
  t.deepEqual(await secondMoments(count => arena.floats(count)), means)
})
