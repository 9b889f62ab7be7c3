import test from 'ava'
import { parseSpecification } from '../../../src/run/specification/parse.ts'
import { stalenessText } from '../../../src/tasks/staleness-text.ts'

test('a run in stages says whether its steps flush, and why', t => {
  const text = (settings: string, staleness?: 0 | 1) =>
    stalenessText(
      parseSpecification(`{stages: 2, ${settings}}`),
      staleness === undefined ? undefined : { staleness, linkShare: 0.6, roundTripMs: 300 },
    )
  t.regex(text('staleness: auto'), /^Every step flushes .* unless .* links are the limit; --set staleness=0 or 1/)
  t.regex(text('staleness: auto', 1), /^Gradients are one step stale, .* links are the limit: .* 300ms .* 60%/)
  t.regex(text('staleness: auto', 0), /^Every step flushes .* links are not the limit/)
  t.regex(text('staleness: 1'), /^Gradients are one step stale, .* staleness: 1$/)
})
