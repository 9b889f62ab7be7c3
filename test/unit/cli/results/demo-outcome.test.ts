import test from 'ava'
import { type DemoOutcome, outcomeText } from '../../../../src/cli/results/demo-outcome.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'

const runOf = (yaml: string) => ({ specification: parseSpecification(yaml), directory: 'run' })

const outcome: DemoOutcome = {
  ...{ peers: 1, parameters: 1000, tokens: 5000, wallSeconds: 3, trainingShare: 0.9 },
  validationLoss: { averaged: { start: 5, end: 4 }, perPeer: [{ start: 5, end: 4 }] },
  consensusDistance: { start: 0, end: 0 },
  exchanges: { tried: 0, ok: 0, failed: {} },
  staleness: { p50: 0, p95: 0, max: 0 },
  bytesSent: { perPeer: 0, perToken: 0 },
  tokensPerSecond: { perPeer: 500, total: 500 },
}

test('a run that ends during its warm-up has no speed, rather than a speed of zero', t => {
  t.regex(outcomeText(outcome, runOf('steps: 1')), /^speed +500 tokens\/s in total, 90%/m)
  t.regex(
    outcomeText({ ...outcome, tokensPerSecond: { perPeer: 0, total: 0 } }, runOf('steps: 1')),
    /^speed +not measured/m,
  )
})

test('a bound on staleness is named with the exchanges that it refused', t => {
  const refused = { ...outcome, exchanges: { tried: 9, ok: 4, failed: { busy: 2, 'too-stale': 3 } } }
  const bounded = runOf('averaging: {algorithm: pairwise, staleness: {policy: bounded, bound: 2}}')
  t.regex(outcomeText(refused, bounded), /^staleness bound +2 steps, which refused 3 of 9 exchanges\nconsensus/m)
  t.notRegex(outcomeText(refused, runOf('steps: 1')), /bound/)
})

test('under gossipsub the result says how often each peer published', t => {
  const text = outcomeText(
    { ...outcome, publications: [5, 31] },
    runOf('{steps: 400, averaging: {algorithm: fragments}}'),
  )
  t.regex(text, /^averaging +through gossipsub/m)
  t.regex(text, /^publications +the peers published 5, 31 times in 400 steps$/m)
})
