import test from 'ava'
import type { Account } from '../../../../src/core/events/account.ts'
import type { Recorded } from '../../../../src/core/events/telemetry.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { columns, stateWords } from '../../../../src/dashboard/page/lists/columns.ts'
import { LiveSource } from '../../../../src/dashboard/sources/live-source.ts'
import { RunView } from '../../../../src/dashboard/view/run-view.ts'
import { recordedSchema } from '../../../../src/run/records/event-schema.ts'
import { siteStatus } from '../../../support/large-swarm.ts'
import { stepEvent } from '../../run/records/events.ts'

const FAST: Account = {
  ...{ seconds: 80, computing: 0.03, sites: 0.96, network: 0, speed: 4000, work: 1 },
  heldOut: { step: 100, loss: 0.005, lowest: 0.005 },
}
const SLOW: Account = { ...FAST, computing: 0.98, sites: 0, speed: 100, heldOut: { step: 0, loss: 8, lowest: 8 } }

/** The state by invitation, and from the directory of site a. */
function statesOf(accounts: Record<string, Account>) {
  return (['status', 'local'] as const).map(kind => {
    const clock = { ...systemClock, date: () => 1000 }
    const source = new LiveSource({ clock }, { kind, name: 'a run', specification: { steps: 1500 } })
    const write = (event: object) => source.write(recordedSchema.parse({ ...event, by: 'a', time: 1000 }) as Recorded)
    for (const [peer, account] of Object.entries(accounts)) {
      const status = { ...siteStatus(0, 0), name: peer, step: 99, tokens: 990, tokensPerSecond: 98, account }
      if (kind === 'status') source.receive(peer, { ...status, exchanges: [], intervalMs: undefined })
      else if (peer !== 'a') write({ ...status, type: 'status', peer })
      else {
        for (const event of [
          { type: 'peer', name: 'a' },
          { type: 'state', state: 'training' },
        ])
          write(event)
        for (const step of [98, 99]) write(stepEvent({ step, tokens: 10 * step }))
        write({ type: 'account', account })
      }
    }
    return new RunView({ clock, source }, { version: 'test' }).state()
  })
}

test('every source names a slow processor, and shows speeds without waits and scores of trained models', t => {
  for (const { health, totals, peers } of statesOf({ a: FAST, b: FAST, laptop: SLOW })) {
    t.like(health, { level: 'warning' })
    t.regex(health.sentence, /^laptop computes slowly.*--time/)
    t.like(totals, { slowest: { name: 'laptop', reason: 'its processor' }, validationLoss: 0.005 })
    t.deepEqual(peers.map(columns.find(({ key }) => key === 'speed')!.sortBy), [4000, 4000, 100])
  }
})

test('headline and tile name the same slow link', t => {
  const waiting = { ...FAST, slowLink: 'laptop' }
  for (const { health, totals } of statesOf({ a: waiting, b: waiting, laptop: { ...FAST, slowLink: 'a' } })) {
    t.regex(health.sentence, /^laptop's link is much slower/)
    t.like(totals, { slowest: { name: 'laptop', reason: 'its link' } })
  }
})

test('sites that make no steps are waiting, and have no throughput and no time left', t => {
  const idle = { ...FAST, isIdle: true } as const
  for (const { totals, peers } of statesOf({ a: idle, b: idle, laptop: SLOW })) {
    const words = peers.map(peer => stateWords(peer, { now: 1000, finalStep: 1500 }))
    t.deepEqual(words, ['waiting', 'waiting', 'training'])
    t.like(totals, { tokensPerSecond: 98, millisecondsLeft: null })
  }
})

test('a site whose script stands still is named, and not the one that was slowest before', t => {
  const idle = { isIdle: true } as const
  const accounts = {
    a: { ...FAST, ...idle },
    b: { ...FAST, ...idle, isStalled: true },
    laptop: { ...SLOW, ...idle },
  } as const
  for (const { totals } of statesOf(accounts)) t.like(totals, { slowest: { name: 'b' } })
})

test('by invitation, a run that has lost a site before is not healthy', t => {
  const [byInvitation] = statesOf({ a: { ...SLOW, without: 1 }, b: { ...SLOW, without: 1 } })
  t.like(byInvitation!.health, { level: 'warning', sentence: 'Missing from the model: 1 site' })
})

test('every source shows a loss spike', t => {
  for (const { health } of statesOf({ a: SLOW, b: { ...SLOW, hasSpike: true } }))
    t.regex(health.sentence, /^Loss spike/)
})
