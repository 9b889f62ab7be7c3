import test from 'ava'
import { Attendance, type AttendanceInit } from '../../../../src/peer/rounds/attendance.ts'
import { refusing, type SiteState, siteState } from '../../../../src/peer/rounds/site-state.ts'
import { UNMASKED } from '../../../../src/peer/rounds/terms.ts'

const READY: SiteState = { kind: 'ready' }
const failed = (code: string, sequence?: number): SiteState => ({ kind: 'failed', code, sequence })

/** An organizer with the sites b, which is ready, and c. */
function organizer(init: Partial<AttendanceInit> = {}) {
  let now = 0
  const warnings: string[] = []
  const attendance = new Attendance({ now: () => now }, { sequence: 5, minSites: 1, awaitsConsent: false, ...init }, 2)
  const quorum = (ofC: SiteState, { heard = 'bc', minutes = 0 } = {}): number => {
    now = minutes * 60_000
    const sites = Object.entries({ b: READY, c: ofC }).map(([name, state]) => ({
      peer: name,
      name,
      state,
      serial: '',
      seenAt: 0,
    }))
    attendance.update(sites, [...heard], {
      record: event => void (event.type === 'warning' && warnings.push(event.message)),
    })
    return attendance.quorum
  }
  return { quorum, warnings }
}

const cases: [title: string, state: SiteState, init: Partial<AttendanceInit>, quorum: number, warning: RegExp][] = [
  ['is ready', READY, {}, 3, /^$/],
  ['has failed', failed('DATA_INVALID', 5), {}, 2, /^c has failed with DATA_INVALID/],
  ['failed last week', failed('DATA_INVALID', 4), {}, 3, /^$/],
  ['cannot store the announcement', failed('STORAGE_FAILED'), {}, 2, /STORAGE_FAILED/],
  ['lost its connection', failed('PEER_UNREACHABLE', 5), {}, 3, /PEER_UNREACHABLE/],
  ['is needed for the minimum', failed('DATA_INVALID', 5), { minSites: 3 }, 3, /DATA_INVALID/],
  ['fails while a new one is expected', failed('DATA_INVALID', 5), { waitFor: 4 }, 4, /DATA_INVALID/],
  ['refuses', refusing([UNMASKED], 5), {}, 2, /^c stays out.*weaker protection \(averaging.secure\)/],
  ['is yet to accept another base', refusing([UNMASKED], 5), { awaitsConsent: true }, 3, /stays out/],
  ['cannot read the round', failed('FORMAT_TOO_NEW', 5), {}, 2, /^c cannot read the round, and must upgrade/],
  ['has not upgraded', failed('PROTOCOL_MISMATCH', 5), {}, 2, /upgrade the older one/],
]

for (const [title, state, init, expected, warning] of cases)
  test(`the organizer's wait for a site that ${title}`, t => {
    const { quorum, warnings } = organizer(init)
    t.deepEqual([quorum(state), quorum(state)], [expected, expected])
    t.regex(warnings.join(), warning)
    t.true(warnings.length <= 1)
  })

test('a silent site is given up after two minutes, unless it has answered once or --wait-for asks for it', t => {
  const { quorum } = organizer()
  t.is(quorum(READY, { heard: 'b', minutes: 1 }), 3)
  t.is(quorum(READY, { heard: 'b', minutes: 3 }), 2)
  t.is(quorum(READY, { heard: 'bc', minutes: 4 }), 3)
  t.is(quorum(READY, { heard: 'b', minutes: 9 }), 3)
  t.is(organizer({ waitFor: 3 }).quorum(READY, { heard: 'b', minutes: 3 }), 3)
})

test('a state has no room for a file name or a message', t => {
  t.false(siteState.safeParse(failed('inbox/week2.jsonl')).success)
  t.deepEqual(siteState.parse({ ...failed('DATA_INVALID', 1), message: 'line 29' }), failed('DATA_INVALID', 1))
})
