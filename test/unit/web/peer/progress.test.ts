import test from 'ava'
import { PageProgress } from '../../../../src/web/peer/progress.ts'

const step = { type: 'step', loss: 1, learningRate: 1, gradientNorm: 1, stepMs: 1, wallMs: 1 } as const
const noTraffic = () => ({ ms: 0, bytes: 0 })

test('a page counts the steps that it made, and not those of the swarm that it joined', t => {
  const progress = new PageProgress(noTraffic)
  progress.record({ ...step, step: 1001, tokens: 100 })
  t.is(progress.read().tally.steps, 1)
})

test('what a peer trained on still counts while it starts again', t => {
  const progress = new PageProgress(noTraffic)
  progress.receive('other', { tokens: 300, loss: null })
  progress.receive('other', { tokens: 0, loss: null })
  t.is(progress.read().tally.othersTokens, 300)
})

test('a page that begins anew goes on from its tally, also with the tokens of peers that have left', t => {
  const first = new PageProgress(noTraffic)
  first.record({ ...step, step: 1, tokens: 100 })
  first.receive('gone', { tokens: 300, loss: null })
  const second = new PageProgress(noTraffic, first.read().tally)
  second.record({ ...step, step: 9, tokens: 100 })
  t.like(second.read().tally, { steps: 2, tokens: 200, othersTokens: 300 })
})

test('steps that a page makes after the last peer has gone do not raise its share', t => {
  const progress = new PageProgress(noTraffic)
  for (const [i, live] of [2, 1, 2].entries()) {
    progress.record({ type: 'membership', change: live === 1 ? 'lost' : 'joined', peer: 'other', live })
    progress.record({ ...step, step: i + 1, tokens: 100 * (i + 1) })
  }
  t.like(progress.read().tally, { steps: 2, tokens: 200 })
})

test('the rate of traffic leaves out the first download and pauses', t => {
  let now = { ms: 5, bytes: 5 }
  const progress = new PageProgress(() => now)
  now = { ms: 1005, bytes: 9005 }
  progress.record({ type: 'state', state: 'training' })
  now = { ms: 3005, bytes: 9505 }
  progress.record({ type: 'state', state: 'stopping' })
  now = { ms: 60_000, bytes: 9515 }
  t.like(progress.read().tally, { trafficBytes: 9510, trainingBytes: 500, trainingMs: 2000 })
})
