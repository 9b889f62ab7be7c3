import test from 'ava'
import { Influence } from '../../../../src/exchange/sparse/influence.ts'

function leadingRate(runSteps: number, relative: number) {
  const contribution = { weight: () => 1, period: () => runSteps / 50 }
  const influence = new Influence({ contribution, sites: () => ['b', 'c'], sum: { claimsOf() {} } } as never, 'auto')
  return influence.rates()({ cosine: 0.5, relative, delivered: 0.2 }).leading
}

test('a starved link lengthens leading directions, except those of a fast-changing matrix in a long run', t => {
  t.is(leadingRate(600, 0.2), 1)
  t.is(leadingRate(600, 0.01), 2)
  t.is(leadingRate(40, 0.2), 2)
})
