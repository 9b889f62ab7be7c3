import { resolve } from 'node:path'
import test from 'ava'
import { ALGORITHM_NAMES, traitsOf } from '../../src/core/combinations/algorithms.ts'
import { random } from '../../src/core/math/random.ts'
import { openRule } from '../../src/peer/starting/setup/open-rule.ts'
import { parseSpecification } from '../../src/run/specification/parse.ts'
import { resolveDefaults } from '../../src/run/specification/resolve-defaults.ts'
import { runPython, withPython } from '../support/references.ts'
import { trainLoops, type VirtualLoop } from '../support/virtual-loops.ts'

/** The last steps follow the last round, so that the final mean matters. The model's last value is a statistic, which stays. */
const [STEPS, LENGTH] = [22, 241]
/** A quarter of the values that top-k sees, which are 257 with the layout's padding. */
const KEPT = 65
const EXAMPLES = [5, 300, 100, 900]

const CASES = [
  { algorithm: 'all-reduce', every: 5 },
  { algorithm: 'all-reduce', every: 5, weights: 'examples' },
  { algorithm: 'local-sgd', every: 5 },
  { algorithm: 'local-sgd', every: 5, weights: 'examples' },
  { algorithm: 'local-sgd', every: 5, weights: 'examples', compressor: 'top-k', fraction: 1 },
  { algorithm: 'diloco', every: 5 },
  { algorithm: 'noloco', every: 5 },
  { algorithm: 'moshpit', every: 3, groupSize: 2 },
  { algorithm: 'd-psgd', every: 1 },
  { algorithm: 'd-psgd', every: 1, topology: { edges: [0, 1, 2, 3].map(node => [node, (node + 1) % 4]) } },
  { algorithm: 'choco', every: 1, fraction: 0.25, gamma: 0.3, codec: 'float32' },
]

/** The rules that ship as files. Their rate falls, because they must tell a gradient from a step. */
const RULES = [
  { module: 'quasi-global-momentum.mjs', every: 1 },
  { module: 'quasi-global-momentum.mjs', every: 1, options: { beta: 0.8, mu: 0.5, topology: 'star' } },
  { module: 'gradient-tracking.mjs', every: 1 },
  { module: 'gradient-tracking.mjs', every: 1, options: { topology: 'static-exponential' } },
]

/** A site that descends a quadratic of its own, and notes its parameters before each step. */
function quadraticSite(examples: number, rates: readonly number[]) {
  const stream = random(examples)
  const curvature = Array.from({ length: LENGTH }, (_, i) => (i < LENGTH - 1 ? 0.5 + stream.next() : 0))
  const target = curvature.map(() => 3 * stream.normal())
  const path: number[][] = []
  let note: () => Promise<Float32Array>
  const wrap: VirtualLoop['wrap'] = (loop, time) => {
    note = async () => {
      const values = new Float32Array(LENGTH)
      await loop.read(0, values)
      path.push([...values])
      return values
    }
    return {
      ...loop,
      plan: { steps: STEPS, examples },
      gradients: true,
      evaluate: () => 1, // No site refuses the final mean.
      async run({ from, until, averageGradient }, onStep, signal) {
        for (let step = from + 1; step <= Math.min(until, STEPS) && !signal.aborted; step++) {
          await time.sleep(100)
          const gradient = (await note()).map((value, i) => curvature[i]! * (value - target[i]!))
          await averageGradient?.(gradient)
          const learningRate = rates[step - 1]!
          await loop.add(0, gradient, -learningRate)
          onStep({ step, loss: 1, learningRate })
        }
      },
    }
  }
  return { curvature, target, path, wrap, note: () => note() }
}

test('every built-in synchronous algorithm has a case', t => {
  const synchronous = ALGORITHM_NAMES.filter(algorithm => traitsOf({ algorithm }).synchronous && algorithm !== 'module')
  t.deepEqual([...new Set(CASES.map(({ algorithm }) => algorithm))], synchronous)
})

for (const { weights = 'equal', ...written } of [...CASES, ...RULES] as { weights?: string; module?: string }[]) {
  withPython(`a new run of ${JSON.stringify(written)} with ${weights} weights follows NumPy at every step`, async t => {
    const run = resolveDefaults(parseSpecification(JSON.stringify({ averaging: written })), { start: {} })
    const { module } = written
    const rates = Array.from({ length: STEPS }, (_, step) => (module ? 0.1 - 0.003 * step : 0.1))
    const sites = EXAMPLES.map(examples => quadraticSite(examples, rates))
    await trainLoops(
      Object.fromEntries(sites.map(({ wrap }, i) => ['abcd'[i], { wrap }])),
      { averaging: run.averaging, 'sites.weights': weights },
      await openRule(run, module && resolve(import.meta.dirname, '../../experiments/rules', module)),
    )
    for (const site of sites) await site.note()
    t.is(sites[0]!.path.length, STEPS + 1)
    const deviation = await runPython<number>('synchronous_rules.py', {
      ...written,
      kept: KEPT,
      rates,
      weights: EXAMPLES.map(examples => (weights === 'equal' ? 1 : examples)),
      curvature: sites.map(({ curvature }) => curvature),
      target: sites.map(({ target }) => target),
      paths: sites.map(({ path }) => path),
    })
    t.true(deviation < 1e-5, `off by ${deviation}`)
  })
}
