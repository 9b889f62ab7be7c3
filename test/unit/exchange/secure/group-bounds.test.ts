import test from 'ava'
import { boundedWeights } from '../../../../src/exchange/secure/group-bounds.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'

test('a weight is the share, within bounds', t => {
  const percentages = (shares: number[]): number[] =>
    boundedWeights(shares).map((weight, _, all) => Math.round((100 * weight) / Math.max(...all)))
  t.deepEqual(percentages([1, 1, 0, 1e9]), [50, 50, 50, 100])
  t.deepEqual(percentages([5000, 2500, 700, 100]), [100, 100, 70, 10])
})

const set = (key: string, value: string) => ({ key: `averaging.${key}`, value, from: key })

test('`secure` alone means masked all-reduce, and never replaces a named algorithm', t => {
  const overrides = [set('secure', 'true')]
  for (const run of [parseSpecification('averaging: {secure: true}'), parseSpecification('', { overrides })])
    t.deepEqual(run.averaging, parseSpecification('averaging: {algorithm: all-reduce, secure: true}').averaging)
  t.throws(() => parseSpecification('averaging: {algorithm: sparse}', { overrides }), { message: /secure/ })
})

for (const algorithm of ['local-sgd', 'moshpit'])
  test(`${algorithm} refuses masks with what to write instead, and takes \`secure: false\``, t => {
    const message = /^[^\n]*for masks, write `algorithm: all-reduce`[^\n]*$/
    t.throws(() => parseSpecification(`averaging: {algorithm: ${algorithm}, secure: true}`), { message })
    t.throws(() => parseSpecification('averaging: {secure: true}', { overrides: [set('algorithm', algorithm)] }), {
      message,
    })
    t.like(parseSpecification(`averaging: {algorithm: ${algorithm}, secure: false}`).averaging, { algorithm })
  })
