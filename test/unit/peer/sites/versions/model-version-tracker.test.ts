import test from 'ava'
import { ModelVersionTracker } from '../../../../../src/peer/sites/versions/model-version-tracker.ts'

/**
 * Tracks a model of 30 steps, beside a site that planned `steps`, was away at some, and finished when this one had made
 * `finishedAt`.
 */
function trackerOf(
  steps: number,
  finishedAt: number,
  { isAway = (_step: number): boolean => false, mode = 'paced' } = {},
) {
  let made = 0
  const site = { peer: 'b', hasParticipated: true, hasFinished: false, report: { plan: { steps } } }
  const sites = () => [site]
  const roster = {
    hops: 1,
    withData: [site],
    watched: sites,
    participants: sites,
    get: () => site,
    isPresent: () => !isAway(made),
    isApart: () => false,
  }
  const plan = { steps: 30, done: 0, pace: { mode, sites: 'needed' } }
  const tracker = new ModelVersionTracker({ self: 'a', plan, roster, step: () => made } as never, undefined)
  for (let step = 1; step <= 30; step++) {
    made = step
    site.hasFinished = step > finishedAt
    tracker.onStep(step / 30)
  }
  return tracker
}

const lackOf = (...plan: Parameters<typeof trackerOf>) => trackerOf(...plan).lackOf('b')

test("a site whose last step spans several of another's has not stopped early", t => {
  t.is(lackOf(10, 26), undefined)
  t.is(lackOf(10, 20), 'stopped-early')
  t.is(lackOf(30, 26), 'stopped-early')
})

test('a loop that trains freely has not stopped early if the others make only a few more steps', t => {
  t.is(lackOf(30, 10, { mode: 'free' }), undefined)
  t.is(lackOf(30, 2, { mode: 'free' }), 'stopped-early')
})

test("a site's absences add up, and its last step does not hide them", t => {
  const tracker = trackerOf(30, 29, { isAway: step => (step > 3 && step <= 9) || (step > 15 && step <= 21) })
  t.deepEqual(tracker.missed(), [{ peer: 'b', share: 0.4, reason: 'absent' }])
})
