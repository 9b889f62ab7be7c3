import test from 'ava'
import { VirtualTime } from '../../../../src/core/time/virtual-time.ts'
import type { Status } from '../../../../src/network/membership/status.ts'
import type { SiteReport } from '../../../../src/peer/member/site-report.ts'
import { Pacer } from '../../../../src/peer/progress/pacer.ts'
import { Roster } from '../../../../src/peer/sites/roster.ts'
import type { SitePlan } from '../../../../src/peer/sites/site-plan.ts'

/** Seconds for which x, at step 50 of 100, waits. y is present and says this, and z is away. */
async function waited(report: Partial<SiteReport>, awaySeconds = 0): Promise<number> {
  const clock = new VirtualTime()
  const known = [{ peer: 'z', name: 'z', done: 0.4, hasFinished: false, isExcused: false }]
  const roster = new Roster(
    { self: 'x', clock, isLive: peer => peer === 'y', isProven: () => true },
    { most: 8, known },
  )
  roster.onStatus('y', { state: 'training', shards: ['all'] } as Status)
  roster.onReport('y', { version: 1, plan: {}, progress: { done: 0.4 }, ...report })
  const plan = {
    done: 0.5,
    computeMs: 0,
    stepsPerRun: 100,
    stepAt: done => 100 * done,
    cut: new AbortController().signal,
  } as SitePlan
  const pacer = new Pacer(
    { clock, plan, roster, self: 'x', telemetry: { record() {} }, waiting: { set() {} }, onWait() {} },
    { patienceMs: { away: 5000, present: 10_000 }, isSynchronous: false },
  )
  await clock.run(clock.sleep(1000 * awaySeconds).then(() => pacer.permit(50, plan.cut)))
  return Math.round(clock.now() / 1000) - awaySeconds
}

/** How many steps a site may make beyond another's last report, which is of the share `at / stepsPerRun`. */
async function lead(stepsPerRun: number, at: number, otherSteps = stepsPerRun): Promise<number> {
  const clock = new VirtualTime()
  const roster = new Roster({ self: 'x', clock, isLive: () => true, isProven: () => true }, { most: 8 })
  roster.onStatus('y', { state: 'training', shards: ['all'] } as Status)
  roster.onReport('y', { version: 1, plan: { steps: otherSteps }, progress: { done: at / stepsPerRun } })
  const cut = new AbortController().signal
  const plan = { stepsPerRun, stepAt: done => Math.floor(stepsPerRun * done + 1e-6), cut } as SitePlan
  const pacer = new Pacer(
    { clock, plan, roster, self: 'x', telemetry: { record() {} }, waiting: { set() {} }, onWait() {} },
    { patienceMs: { away: 5000, present: 10_000 }, isSynchronous: false },
  )
  return (await pacer.permit(at, cut)) - at
}

test('late in a run the lead still covers a report on its way, unless the run is very short', async t => {
  const leads = await Promise.all([10, 30, 100, 200, 2000].map(steps => lead(steps, 0.9 * steps)))
  t.deepEqual(leads, [1, 2, 3, 4, 14])
  t.is(await lead(30, 27, 3000), 1)
})

test('a site that waits for a third one is not slow, for a bounded time', async t => {
  const waitsFor = (peer: string) => ({ wait: { reason: 'away' as const, sites: [{ peer, name: peer }], waitedMs: 0 } })
  t.deepEqual([await waited({}), await waited(waitsFor('x')), await waited(waitsFor('z'))], [10, 10, 1810])
})

test('nobody waits for a site that most others have given up', async t => {
  const progress = { done: 0.5 }
  t.deepEqual([await waited({ progress }), await waited({ progress, dropped: ['z'] })], [5, 0])
})

test('a site whose departure is yet to be verified is not given up as late', async t => {
  const departures = [{ peer: 'z', signature: '' }]
  t.is(await waited({ progress: { done: 0.5 }, dropped: ['z'], departures }), 5)
})

test('a site that was removed is not given up as late where the removal has yet to arrive', async t => {
  const known = [{ peer: 'z', name: 'z', done: 0.4, hasFinished: false, isExcused: false }]
  const roster = new Roster(
    { self: 'y', clock: new VirtualTime(), isLive: () => false, isProven: () => true },
    { most: 8, known },
  )
  roster.release('z', { reason: 'removed' })
  t.is(await waited({ progress: { done: 0.5 }, ...roster.absences() }), 5)
})

test('an absence counts from its start, and not from when it holds this site up', async t => {
  const level = { progress: { done: 0.5 } }
  t.deepEqual([await waited(level, 3), await waited(level, 8)], [2, 0])
})
