import test from 'ava'
import type { Account } from '../../../../src/core/events/account.ts'
import type { MissingReason } from '../../../../src/core/events/run-report.ts'
import { closedAccounts, hasCaughtUp, lackingWork, type WorkFacts } from '../../../../src/peer/ending/missing-work.ts'

interface Case extends Partial<Omit<WorkFacts, 'statements'>> {
  /** The share of the run that the others trained without site d, and that d itself has lost. */
  missed?: number
  lost?: number
  reason?: MissingReason
  unmixed?: number
  speed?: number
  /** The final loss of d, which began at 2.4; the others end at 0.4. */
  loss?: number
}

function factsOf({ missed = 0, lost = 0, reason = 'absent', unmixed, speed = 1, loss, ...run }: Case): WorkFacts {
  const accountAt = (final: number | undefined) => ({
    ...{ seconds: 60, computing: 1, sites: 0, network: 0, speed: 1, work: 1 },
    heldOut: final ? { step: 100, loss: final, first: 2.4, lowest: final } : undefined,
  })
  const out = (peers: string, share: number) => (share > 0 ? [...peers].map(peer => ({ peer, share, reason })) : [])
  const others = [...'abc'].map(peer => [peer, { account: accountAt(0.4), missed: out('d', missed) }] as const)
  const seen = [...out('d', lost), ...(reason === 'absent' ? out('abc', missed) : [])]
  const own = { account: { ...accountAt(loss), unmixed, speed }, missed: seen }
  return { isReplicated: false, sharesSteps: false, ...run, statements: new Map([...others, ['d', own]]) }
}

const CASES: [title: string, facts: Case, reason: MissingReason | undefined][] = [
  ['that is whole, however high its loss', { loss: 2.3 }, undefined],
  ['that lacks over half of its work, however low its loss', { missed: 0.55, loss: 0.3 }, 'apart'],
  ['that lacks some work, and is served worse', { missed: 0.2, loss: 1 }, 'apart'],
  ['that lacks some work, and is served as well', { missed: 0.4, loss: 0.5 }, undefined],
  ['that lacks much work, and has no scores', { missed: 0.4 }, 'apart'],
  ['that came late, and has no scores', { missed: 0.3, reason: 'late' }, 'late'],
  ['that came late to a shared model', { missed: 0.55, lost: 0.55, reason: 'late', isReplicated: true }, undefined],
  ['that came late, and is served worse', { missed: 0.3, reason: 'late', loss: 1 }, 'late'],
  ['that came late to summed gradients', { missed: 0.3, reason: 'late', loss: 1, sharesSteps: true }, undefined],
  ['that averaged rarely, and is served worse', { unmixed: 0.6, loss: 1, isReplicated: true }, 'not-averaged'],
  ['that had the usual delays, and is served worse', { unmixed: 0.3, loss: 1 }, undefined],
  ['that alone hardly averaged, however low its loss', { unmixed: 0.9, loss: 0.4 }, 'not-averaged'],
  ['that only outpaced its partners', { unmixed: 0.9, loss: 1, speed: 20 }, undefined],
  ['whose backlog has arrived', { missed: 0.6, loss: 1, isReplicated: true }, undefined],
  ['whose long backlog has taught little', { missed: 0.6, loss: 1.3, isReplicated: true }, 'apart'],
  ['whose backlog has taught nothing', { missed: 0.3, loss: 2.3, isReplicated: true }, 'apart'],
  ['that has given its backlog up', { missed: 0.6, lost: 0.6, loss: 0.3, isReplicated: true }, 'apart'],
]

for (const [title, facts, reason] of CASES)
  test(`a site ${title} is ${reason ?? 'in the model'}`, t => {
    t.deepEqual(lackingWork(factsOf(facts)), reason ? [{ peer: 'd', reason }] : [])
  })

test("the work that a site has missed is the median of all holders' figures, so that a minority cannot convict it", t => {
  const account = { seconds: 60, computing: 1, sites: 0, network: 0, speed: 1, work: 1 }
  const judge = (shares: number[]) => {
    const statementOf = (share: number) => ({ account, missed: [{ peer: 'a', share, reason: 'absent' as const }] })
    const statements = new Map(shares.map((share, i) => ['abcde'[i]!, statementOf(share)]))
    const facts = { statements, isReplicated: false, sharesSteps: false }
    return { work: closedAccounts(facts).get('a')!.work, missing: lackingWork(facts).map(({ peer }) => peer) }
  }
  t.deepEqual(judge([0, 0.9, 0.1, 0.8, 0.05]), { work: 0.9, missing: [] })
  t.deepEqual(judge([0, 0.9, 0.7, 0.8, 0.05]), { work: 0.3, missing: ['a'] })
})

function namedAtDeadline(linksCost: WorkFacts['linksCost'], sites: Partial<Account>[], absence = 0): string {
  const usual = { seconds: 60, computing: 1, sites: 0, network: 0, speed: 1, work: 1 }
  const missed = absence > 0 ? [{ peer: 'x', share: absence, reason: 'absent' as const }] : []
  const statements = new Map(sites.map((site, i) => ['abc'[i]!, { account: { ...usual, ...site }, missed }]))
  const lacks = lackingWork({ statements, linksCost, isReplicated: false, sharesSteps: linksCost === 'steps' })
  return lacks.map(({ peer }) => peer).join('')
}

test('under a deadline, sites that all mostly waited for links are missing', t => {
  const [waits, briefly] = [
    { sites: 0.5, network: 0.3 },
    { network: 0.8, seconds: 10 },
  ]
  t.is(namedAtDeadline('steps', [waits, waits, waits]), 'abc')
  t.is(namedAtDeadline(undefined, [waits, waits, waits]), '', 'a run of steps')
  t.is(namedAtDeadline('steps', [waits, waits, {}]), '', 'a slow processor')
  t.is(namedAtDeadline('steps', [waits, waits], 0.4), '', 'the wait for an absent site')
  t.is(namedAtDeadline('steps', [briefly, briefly]), '', 'a short trial')
})

test('sites that all hardly averaged are missing if the model ends worse than it began', t => {
  const endingAt = (loss: number) => ({ unmixed: 0.9, heldOut: { step: 100, loss, first: 2.4, lowest: 0.4 } })
  t.is(namedAtDeadline(undefined, [endingAt(2.5), endingAt(2.5), endingAt(2.3)]), 'ab')
})

test('under a deadline, gossip names each site whose work was mostly overdue', t => {
  const [late, fast] = [{ unmixed: 0.9 }, { unmixed: 0.9, speed: 20 }]
  t.is(namedAtDeadline('exchanges', [late, late, fast]), 'abc')
  t.is(namedAtDeadline('exchanges', [{ unmixed: 0.5 }, { unmixed: 0.5 }, late]), 'c')
  t.is(namedAtDeadline('exchanges', [fast, fast, {}]), '', 'a slow processor')
  t.is(namedAtDeadline(undefined, [late, late, late]), '', 'a period that the user has set')
})

test('only work that was made and kept can make up for an absence', t => {
  const clears = (facts: Case) => hasCaughtUp({ peer: 'd', reason: 'apart' }, factsOf({ missed: 0.3, ...facts }))
  t.deepEqual([{ isReplicated: true }, { isReplicated: true, lost: 0.1 }, {}].map(clears), [true, false, false])
})

test('the accounts end with the work that most sites have seen arrive', t => {
  const works = Array.from(closedAccounts(factsOf({ missed: 0.3 })).values(), ({ work }) => work)
  t.deepEqual(works, [1, 1, 1, 0.7])
})
