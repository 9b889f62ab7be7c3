import test from 'ava'
import { ModelVersionTracker } from '../../../../../src/peer/sites/versions/model-version-tracker.ts'

/** Why a model of 30 steps lacks a site that planned `steps`, and finished when this one had made `finishedAt`. */
function lackOf(steps: number, finishedAt: number) {
  const site = { peer: 'b', hasParticipated: true, hasFinished: false, report: { plan: { steps } } }
  const sites = () => [site]
  const roster = {
    hops: 1,
    withData: [site],
    watched: sites,
    participants: sites,
    get: () => site,
    isPresent: () => true,
    isApart: () => false,
  }
  const plan = { steps: 30, done: 0, pace: { mode: 'paced', sites: 'needed' } }
  const tracker = new ModelVersionTracker({ self: 'a', plan, roster, step: () => 0 } as never, undefined)
  for (let step = 1; step <= 30; step++) {
    site.hasFinished = step > finishedAt
    tracker.onStep(step / 30)
  }
  return tracker.lackOf('b')
}

test("a site whose last step spans several of another's has not stopped early", t => {
  t.is(lackOf(10, 26), undefined)
  t.is(lackOf(10, 20), 'stopped-early')
  t.is(lackOf(30, 26), 'stopped-early')
})
