import test from 'ava'
import { type DemoOutcome, outcomeText } from '../../../../src/cli/demo/outcome.ts'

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
  t.regex(outcomeText(outcome, 'run'), /^speed +500 tokens\/s in total, 90%/m)
  t.regex(outcomeText({ ...outcome, tokensPerSecond: { perPeer: 0, total: 0 } }, 'run'), /^speed +not measured/m)
})
