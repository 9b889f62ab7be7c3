import test from 'ava'
import type { RunResult } from '../../../../src/core/events/telemetry.ts'
import { type EndFacts, judgeResult, type SiteAtEnd } from '../../../../src/peer/ending/judge-result.ts'
import type { Lack } from '../../../../src/peer/ending/verdict.ts'
import { ENDS_ALONE } from '../../../../src/peer/member/ending.ts'

const [self, other] = [
  { peer: 'a', name: 'North' },
  { peer: 'b', name: 'South' },
]

const SITE: SiteAtEnd = {
  ...other,
  hasFinished: true,
  isExcused: false,
  seenAt: 0,
  heldMs: 0,
  hasParticipated: true,
  isPresent: true,
  isRefused: false,
  hasSameFrozen: true,
}

const FACTS: EndFacts = {
  model: 'ours',
  self,
  sites: [SITE],
  ending: ENDS_ALONE,
  earlier: undefined,
  views: new Map(),
  watchers: Infinity,
  isDistinct: true,
  isReplicated: false,
  sharesSteps: false,
  statements: new Map(),
}

const says = (model: string): Partial<SiteAtEnd> => ({
  report: { version: 1, plan: {}, result: { model, missing: [] } },
})

const meanOf = (count: number): Partial<EndFacts> => ({
  ending: { ...ENDS_ALONE, isMean: true, members: ['b', ...Array.from({ length: count - 1 }, (_, i) => `${i}`)] },
})

const earlier: RunResult = {
  model: 'ours',
  finalMean: true,
  sharedWith: [other],
  notSharedWith: [],
  missing: [{ peer: 'c', name: 'East', reason: 'late' }],
  remedy: null,
  refusedMean: 'refused',
}

const MODELS: [string, Partial<SiteAtEnd>, Partial<EndFacts>, 'shared' | 'not shared' | 'not listed'][] = [
  ['that names the same hash', says('ours'), {}, 'shared'],
  ['that names the same hash on other frozen weights', { ...says('ours'), hasSameFrozen: false }, {}, 'not shared'],
  ['in the mean that names another hash', says('theirs'), meanOf(2), 'not shared'],
  ['in the mean that is silent', {}, meanOf(2), 'shared'],
  ['that is silent about a replicated model', {}, { ...meanOf(32), isReplicated: true }, 'not listed'],
  ['in a crowd that is silent about a replicated model', {}, { ...meanOf(33), isReplicated: true }, 'shared'],
  ['that has finished, and is silent about a split model', {}, { ...meanOf(2), shards: [] }, 'not listed'],
  ['that has not finished its shard', { hasFinished: false }, { shards: [] }, 'not shared'],
  ['that has confirmed the model', {}, { ending: { ...ENDS_ALONE, holders: ['b'] } }, 'shared'],
  ['that had the model before a restart', { isPresent: false }, { earlier }, 'shared'],
  ['outside the mean', {}, {}, 'not shared'],
  ['that is away', { isPresent: false }, {}, 'not shared'],
  ['that is away and replaceable', { isPresent: false }, { isDistinct: false }, 'not listed'],
  ['that is away and has no data', { isPresent: false, hostsLaterShard: true }, {}, 'not listed'],
  ['that has left for good', { gone: { reason: 'left' } }, {}, 'not listed'],
  ['that only sent heartbeats', { hasParticipated: false }, {}, 'not listed'],
  ['whose updates were all refused', { hasParticipated: false, isRefused: true }, {}, 'not shared'],
]

for (const [title, site, facts, expected] of MODELS)
  test(`the model of a site ${title} is ${expected}`, t => {
    const { sharedWith, notSharedWith } = judgeResult({ ...FACTS, sites: [{ ...SITE, ...site }], ...facts })
    t.deepEqual(sharedWith, expected === 'shared' ? [other] : [])
    t.deepEqual(notSharedWith, expected === 'not shared' ? [other] : [])
  })

const unmet: Lack = { peer: 'z', name: 'West', reason: 'absent' }

const MISSING: [string, Record<string, Lack[]>, Partial<EndFacts>, string[]][] = [
  ['this site, if it admits that', { a: [{ peer: 'a', reason: 'late' }] }, {}, ['North']],
  ["a known site by this site's name for it", { a: [{ peer: 'b', name: 'other', reason: 'slow' }] }, {}, ['South']],
  ['no stranger that one holder names', { a: [], b: [unmet] }, {}, []],
  ['a stranger that two holders name', { a: [], b: [unmet], c: [unmet] }, {}, ['West']],
  ['the same sites after a restart alone', { a: [] }, { earlier }, ['East']],
  ['what the holders say after a restart of all', { a: [], b: [] }, { earlier }, []],
]

for (const [title, views, facts, expected] of MISSING)
  test(`the result lists as missing ${title}`, t => {
    const { missing } = judgeResult({ ...FACTS, views: new Map(Object.entries(views)), ...facts })
    t.deepEqual(
      missing.map(({ name }) => name),
      expected,
    )
  })

test('a finished run that is started again and meets nobody keeps its result', t => {
  t.deepEqual({ ...judgeResult({ ...FACTS, sites: [], earlier }), remedy: null }, earlier)
})
