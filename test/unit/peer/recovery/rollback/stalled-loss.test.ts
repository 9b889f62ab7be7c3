import test from 'ava'
import { ProgressMeter } from '../../../../../src/peer/progress/progress-meter.ts'
import { StalledLoss } from '../../../../../src/peer/recovery/rollback/stalled-loss.ts'

const STEPS = 200

// A curve has the mean training losses of ten stretches of a run. These two are of healthy sites among four, which
// fine-tune a tiny Llama on Banking77, or train an MLP on MNIST.
const INTENTS = [2.22, 1.15, 0.99, 0.79, 0.5, 0.4, 0.35, 0.25, 0.21, 0.24]
const DIGITS = [2.25, 1.39, 0.87, 0.63, 0.51, 0.41, 0.43, 0.45, 0.39, 0.39]
const BESIDE_SHUFFLED = [2.22, 1.1, 0.97, 0.81, 0.69, 0.58, 0.54, 0.45, 0.39, 0.44]
const GARBAGE = [6.27, 4.54, 4.14, 4.01, 3.94, 3.71, 3.82, 3.53, 3.35, 3.26]

/** Returns the share of the run from which the finding holds to its end. */
function foundAt(own: number[], others: number[][], { length = STEPS } = {}): number | undefined {
  const [stalled, meters] = [new StalledLoss(), others.map(() => new ProgressMeter())]
  let found: number | undefined
  for (let step = 0; step < STEPS; step++) {
    const at = Math.floor((step * own.length) / STEPS)
    for (const [i, meter] of meters.entries()) meter.add({ loss: others[i]![at]!, wallMs: 0 })
    stalled.add(own[at]!, step / length, () => meters.map(({ loss }) => loss!))
    found = stalled.holds ? (found ?? step / STEPS) : undefined
  }
  return found
}

for (const [file, own, others] of [
  ['swapped columns', [3.16, 2.86, 2.64, 2.51, 2.32, 2.29, 2.07, 2.12, 1.94, 1.97], INTENTS],
  ['garbage', GARBAGE, INTENTS],
  ['shuffled labels', [2.27, 1.18, 1.08, 1.15, 1.13, 1.13, 1, 1.09, 1.06, 0.94], BESIDE_SHUFFLED],
  ['shuffled digits', [2.33, 2.25, 2.45, 2.59, 2.69, 2.78, 2.77, 2.88, 2.88, 3.02], DIGITS],
] as [string, number[], number[]][])
  test(`a file with ${file} is found while a quarter of the run remains`, t => {
    t.true(foundAt(own, [others, others, others])! < 0.75)
  })

const times = (factor: number, curve: number[]): number[] => curve.map(loss => factor * loss)

for (const [site, own, others] of [
  ['with intents of its own', [2.1, 1.04, 0.87, 0.78, 0.63, 0.57, 0.56, 0.45, 0.44, 0.37], [INTENTS, INTENTS]],
  ['whose losses have a larger scale', times(5, DIGITS), [DIGITS, DIGITS]],
  ['that takes a model without its classes', [1.75, 0.43, 0.3, 0.2, 0.2, 3, 2.5, 2, 2, 2], [DIGITS, DIGITS]],
  ['whose loss is small', times(0.01, GARBAGE), [times(0.01, INTENTS), times(0.01, INTENTS)]],
  ['beside others that learn no more', GARBAGE, [Array(10).fill(0.5), Array(10).fill(0.5)]],
  ['beside a single other', GARBAGE, [INTENTS]],
  ['beside an easy site and one like itself', GARBAGE, [INTENTS, GARBAGE]],
  ['beside losses below zero', GARBAGE, [times(-1, DIGITS), times(-1, DIGITS)]],
] as [string, number[], number[][]][])
  test(`a site ${site} is not named`, t => {
    t.is(foundAt(own, others), undefined)
  })

test('no site is named at the start of a long run', t => {
  t.is(foundAt(GARBAGE, [INTENTS, INTENTS], { length: 10 * STEPS }), undefined)
})
