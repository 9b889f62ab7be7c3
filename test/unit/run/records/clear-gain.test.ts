import test from 'ava'
import type { Score } from '../../../../src/core/events/run-report.ts'
import { hasClearGain } from '../../../../src/run/records/clear-gain.ts'

const score = (more: Partial<Score>): Score => ({ loss: 1, exactMatch: null, count: 60, metrics: {}, ...more })
const exact = (right: number, more: Partial<Score> = {}): Score => score({ exactMatch: right / 60, ...more })
const long = (chrF: number): Score => exact(0, { generated: 40, metrics: { chrF } })

for (const [situation, pairs, expected] of [
  ['many more right answers', [[exact(0), exact(50)]], true],
  ['a few more right answers', [[exact(30), exact(34)]], false],
  ['a lower loss and more right tokens', [[exact(0), exact(0, { loss: 0.1, metrics: { tokenAccuracy: 0.7 } })]], false],
  ['documents, which have only a loss', [[score({ loss: 5 }), score({})]], false],
  ['long answers that come closer', [[long(10), long(60)]], true],
  ['more right images', [[score({ metrics: { accuracy: 0.1 } }), score({ metrics: { accuracy: 0.9 } })]], true],
  [
    'one site gains what another loses',
    [
      [exact(10), exact(50)],
      [exact(50), exact(10)],
    ],
    false,
  ],
  ['withheld scores', [[null, null]], false],
] as const)
  test(`a clear gain: ${situation}`, t => {
    t.is(hasClearGain(pairs.map(([before, after]) => ({ before, after }))), expected)
  })
