import test from 'ava'
import { comparisonTables, differencesOf } from '../../../../src/tasks/compare/comparison.ts'
import type { MeasuredExamples } from '../../../../src/tasks/evaluate/evaluate-examples.ts'

const measured = (losses: number[], tokens = losses.length): MeasuredExamples => ({
  ...{ loss: 0, tokens, bytesPerToken: 1, examples: losses.length, metrics: { accuracy: 0, exactMatch: 0 } },
  ...{ each: losses.map(loss => ({ loss, isExact: false })), answers: [], generated: undefined, weights: 'float32' },
})

// Student's sleep data (1908). Unpaired, the interval would include zero.
const first = measured([0.7, -1.6, -0.2, -1.2, -0.1, 3.4, 3.7, 0.8, 0, 2])
const second = [1.9, 0.8, 1.1, 0.1, -0.1, 4.4, 5.5, 1.6, 4.6, 3.4]

test('losses have the interval of a paired t-test, and shares a score interval', t => {
  const models = [{ ...first, model: 'a', validationLoss: 0 }]
  const comparison = {
    examples: 10,
    skipped: 0,
    models,
    differences: differencesOf(first, measured(second), 'b'),
    samples: [],
  }
  t.deepEqual(comparisonTables(comparison)[1]!.rows, [
    ['b', 'loss', '-1.580', '-2.460 to -0.700', 'better'],
    ['b', 'exact match', '0.0%', '-27.8% to +27.8%', 'no clear difference'],
  ])
  t.is(comparisonTables({ ...comparison, examples: 3 })[1]!.rows[0]!.at(-1), 'too few examples')
})

test('losses of different tokenizers are not compared', t => {
  t.deepEqual(
    differencesOf(first, measured(second, 11), 'b').map(({ metric }) => metric),
    ['exactMatch'],
  )
})
