import test from 'ava'
import { LOGS } from '../../src/core/events/log-counts.ts'
import { median } from '../../src/core/math/median.ts'
import { Roster } from '../../src/peer/sites/roster.ts'
import { PeerModelTracker } from '../../src/peer/sites/versions/peer-model-tracker.ts'
import { findingsOf } from '../lives/checks.ts'
import type { Fault, Life } from '../lives/life.ts'
import { weightIn } from '../lives/marking-loop.ts'
import pastLives from '../lives/past-lives.json' with { type: 'json' }
import { Play } from '../lives/play.ts'
import { explain } from '../lives/shrink.ts'

// Lives that once failed, or guard a rare case. They are stored whole, since what a seed draws changes. `node test/lives/main.ts 0-299` plays new ones.
for (const [title, life] of Object.entries(pastLives))
  test.serial(`life ${life.seed}: ${title}`, async t => {
    t.is(await explain(life as Life, { shrinks: false }), undefined)
  })

function play(kind: Life['algorithm'] | 'secure', faults: Fault[], changes: Partial<Life> = {}): Promise<Play> {
  const sites = Object.fromEntries([...(kind === 'secure' ? 'abcd' : 'abc')].map(id => [id, { step: 1 }]))
  const plan = { length: 100_000, hasDeadline: false, checkpointEvery: 10, hasSmallStore: false }
  const averaging = kind === 'secure' ? ({ algorithm: 'all-reduce', isMasked: true } as const) : { algorithm: kind }
  return new Play({ seed: 0, ...averaging, sites, faults, ...plan, ...changes }).run()
}

const warned = (played: Play, wanted: string): string =>
  played
    .all('warning')
    .flatMap(({ by, reason }) => (reason === wanted ? by : []))
    .sort()
    .join('')

for (const algorithm of ['pairwise', 'sparse', 'all-reduce', 'secure'] as const) {
  test.serial(`${algorithm}: the newest checkpoint prevails, though its site returns last`, async t => {
    const others = algorithm === 'secure' ? 'bcd' : 'bc'
    const played = await play(algorithm, [
      { kind: 'full-disk', sites: others, at: 25, to: 120 },
      { kind: 'kill', sites: `${others}a`, at: 120, to: 125 },
    ])
    t.deepEqual(findingsOf(played), {})
    t.false(warned(played, 'work-given-up').includes('a'))
    const late = played.marks.filter(({ at }) => at > 60 && at < 90)
    t.true(late.length > 10 && late.every(mark => weightIn(played.models.b!, mark) > 0.15))
  })

  test.serial(`${algorithm}: a rollback reaches sites without the model, and one that was away`, async t => {
    const played = await play(algorithm, [
      { kind: 'stop', sites: 'c', at: 55, to: 75 },
      { kind: 'rollback', sites: 'a', at: 60, to: 60 },
    ])
    t.deepEqual(findingsOf(played), {})
    t.is(warned(played, 'work-given-up'), Object.keys(played.models).join(''))
    t.is(played.checkpoints.c!.progress!.modelVersion!.rollbacks, 1)
  })
}

for (const algorithm of ['pairwise', 'sparse'] as const)
  test.serial(
    `${algorithm}: a lone site's step count does not prevail over a majority, even one without validation data`,
    async t => {
      const { claimFor } = PeerModelTracker.prototype
      t.teardown(() => void Object.assign(PeerModelTracker.prototype, { claimFor }))
      PeerModelTracker.prototype.claimFor = function (peer) {
        const claim = claimFor.call(this, peer)
        const { a, c } = claim.version.sites
        if (a && c && c.steps > a.steps + 64) c.steps += 10_000
        return claim
      }
      const sites = { a: { step: 1 }, b: { step: 1 }, c: { step: 0.2 } }
      const faults: Fault[] = [{ kind: 'partition', sites: 'c', at: 20, to: 220 }]
      const played = await play(algorithm, faults, { sites, hasSmallStore: true })
      t.is(warned(played, 'work-given-up'), 'c')
      t.deepEqual(played.models.c, played.models.a)
    },
  )

test.serial('a site that meets NaN goes on, and all hear of it', async t => {
  const played = await play('sparse', [{ kind: 'nan', sites: 'b', at: 20, to: 20 }])
  t.deepEqual([findingsOf(played), played.failures, warned(played, 'site-diverged')], [{}, [], 'abc'])
})

test.serial(
  'a founder whose awaited joiner has failed says so, and one whose joiner never came goes on waiting',
  async t => {
    const endOf = async (at: number) => {
      const changes = { sites: { a: { step: 1 }, b: { step: 1 } }, length: 20 }
      const played = await play('pairwise', [{ kind: 'kill', sites: 'b', at, to: 2000 }], changes)
      return { ...played.all('result', 'a')[0]!, beganAt: played.all('step', 'a')[0]!.at }
    }
    // At one second, b has filled the quorum, and has yet to send its first report.
    const [failed, absent] = [await endOf(1), await endOf(0.1)]
    t.like(failed, { missing: [{ peer: 'b' }] })
    t.regex(failed.remedy!, /^This site finished alone, although it waited for 2 sites\. b joined, but stopped/)
    t.true(absent.beganAt > 2000)
    t.deepEqual(absent.missing, [])
  },
)

test.serial(
  'a partition leaves one model among the level sites, though a finished one stays apart from a few',
  async t => {
    const life = pastLives['fast sites finish apart, and take a model that trains on'] as Life
    // Without this, a finished site's version follows the others', and no site stays apart.
    const { front } = Roster.prototype
    t.teardown(() => void Object.assign(Roster.prototype, { front }))
    Roster.prototype.front = () => 0
    const played = await new Play(life).run()
    const steady = played.all('result').filter(({ by }) => !life.faults[0]!.sites.includes(by))
    t.deepEqual([steady.length, new Set(steady.map(({ model }) => model)).size], [34, 1])
  },
)

test.serial('checkpoints follow time where steps are slow', async t => {
  const slow = { sites: { a: { step: 10 }, b: { step: 10 } }, checkpointEvery: 1000 }
  const played = await play('pairwise', [{ kind: 'kill', sites: 'ab', at: 350, to: 352 }], slow)
  t.true(played.all('step', 'a').find(({ at }) => at > 350)!.step > 25)
})

test.serial('all-reduce waits for a stopped site', async t => {
  const played = await play('all-reduce', [{ kind: 'stop', sites: 'c', at: 25, to: 70 }], { length: 50 })
  t.true(played.all('step', 'c').length >= 47)
  t.deepEqual(played.all('result', 'a')[0]!.missing, [])
})

test.serial('all-reduce refuses unequal plans', async t => {
  const sites = { a: { step: 1 }, b: { step: 1, plans: 60 } }
  const played = await play('all-reduce', [{ kind: 'leave', sites: 'b', at: 10, to: 10 }], { sites, length: 30 })
  t.regex(played.failures[0]!.message, /same total_steps= .* plans 60 and a 30/)
})

test.serial('under all-reduce, a few skipped steps do not make a site missing, but many do', async t => {
  for (const [makes, missing] of [
    [17, 0],
    [10, 1],
  ] as const) {
    const played = await play('all-reduce', [], { sites: { a: { step: 1 }, b: { step: 1, makes } }, length: 20 })
    t.is(played.all('result', 'a')[0]!.missing.length, missing)
  }
})

const weightsBetween = (played: Play, from: number, to: number): number[] =>
  played.marks.filter(({ at }) => at > from && at < to).map(mark => weightIn(played.models.b!, mark))

test.serial('a reload under pairwise holds if all sites make it, and is refused otherwise', async t => {
  const all = await play('pairwise', [{ kind: 'reload', sites: 'abc', at: 40, to: 40 }])
  t.deepEqual([all.failures, warned(all, 'reload-refused')], [[], ''])
  t.true(Math.max(...weightsBetween(all, 0, 25)) < 0.02)
  for (const sites of ['b', 'bc']) {
    const some = await play('pairwise', [{ kind: 'reload', sites, at: 40, to: 40 }])
    t.deepEqual([some.failures, warned(some, 'reload-refused').includes('b')], [[], true])
    t.true(median(weightsBetween(some, 0, 25)) > 0.3)
  }
})

test.serial('a lone reload does not hold up a short run', async t => {
  const played = await play('pairwise', [{ kind: 'reload', sites: 'b', at: 12, to: 12 }], { length: 20 })
  t.true(played.all('result', 'a')[0]!.at < 45)
})

test.serial('a restart of loops without a plan keeps the most work', async t => {
  const free = { step: 1, plans: 0 }
  const faults: Fault[] = [
    { kind: 'full-disk', sites: 'bc', at: 25, to: 160 },
    { kind: 'kill', sites: 'bca', at: 160, to: 165 },
  ]
  const played = await play('pairwise', faults, { sites: { a: free, b: free, c: free } })
  t.true(median(weightsBetween(played, 60, 120)) > 0.3)
})

test.serial('a secure group that trained apart saves its model before it gives way', async t => {
  const sites = Object.fromEntries([...'abcdefgh'].map(id => [id, { step: 1 }]))
  const played = await play('secure', [{ kind: 'partition', sites: 'efgh', at: 20, to: 140 }], { sites })
  t.deepEqual(findingsOf(played), {})
  t.regex(warned(played, 'work-given-up'), /^(abcd|efgh)$/)
})

test.serial('a departure outlasts a crash of all other sites', async t => {
  const faults: Fault[] = [
    { kind: 'leave', sites: 'c', at: 34, to: 34 },
    { kind: 'kill', sites: 'ab', at: 40, to: 42 },
  ]
  const played = await play('pairwise', faults, { checkpointEvery: 25 })
  t.is(warned(played, 'site-dropped'), '')
})

test.serial('a version stays bounded however often a site restarts', async t => {
  const usual = { ...LOGS }
  t.teardown(() => void Object.assign(LOGS, usual))
  Object.assign(LOGS, { listed: 8, offered: 4 })
  const faults = Array.from(
    { length: 10 },
    (_, i): Fault => ({ kind: 'stop', sites: 'c', at: 25 + 20 * i, to: 27 + 20 * i }),
  )
  const played = await play('sparse', faults)
  t.deepEqual(findingsOf(played), {})
  t.true(played.checkpoints.a!.progress!.version!.retired!.logs > 0)
})

test.serial('after a rollback, nobody repeats the steps without a site that is away', async t => {
  const faults: Fault[] = [
    { kind: 'stop', sites: 'c', at: 55, to: 85 },
    { kind: 'rollback', sites: 'a', at: 60, to: 60 },
  ]
  const played = await play('pairwise', faults, { length: 100 })
  const back = played.all('incident', 'a').find(({ kind }) => kind === 'rollback')!
  const [restart] = played.all('incident', 'c')
  const { length } = played.all('step', 'a').filter(({ at }) => at > back.at && at < restart!.at)
  t.true(length <= 6, `${length} steps`)
})

test.serial('secure all-reduce exposes nobody through kills, a partition and a rollback', async t => {
  const sites = Object.fromEntries([...'abcde'].map(id => [id, { step: 1, up: 0.2, validates: true }]))
  const faults: Fault[] = [
    ...[20.4, 31.9, 43.3].map((at): Fault => ({ kind: 'kill', sites: 'c', at, to: at + 2 })),
    { kind: 'partition', sites: 'de', at: 60, to: 90 },
    { kind: 'rollback', sites: 'a', at: 120, to: 120 },
  ]
  // Candidates are scored near steps 22 and 41. The later one must be clearly better, to be kept too.
  const played = await play('all-reduce', faults, { sites, isMasked: true, overfitsAt: 36 })
  t.deepEqual(findingsOf(played), {})
  t.true(played.machines.e!.best.length > 1)
})

test.serial('secure all-reduce goes on after a kill that cost some sites one more failed step than others', async t => {
  for (const [own, others] of [
    [3, 0.5],
    [0.3, 2],
  ] as const) {
    const sites = Object.fromEntries([...'abcd'].map(id => [id, { step: id === 'a' ? own : others, up: 0.5 }]))
    const changes = { sites, isMasked: true, length: 40, checkpointEvery: 1000, ballast: 20_000 }
    const played = await play('all-reduce', [{ kind: 'kill', sites: 'c', at: 21.6, to: 23.6 }], changes)
    t.deepEqual([findingsOf(played), warned(played, 'secure-sums-fail')], [{}, ''])
  }
})

test.serial('secure loops that outlast their group change the model no more', async t => {
  const free = { step: 1, plans: 0 }
  const sites = { a: free, b: free, c: free, d: { ...free, makes: 10 } }
  const played = await play('all-reduce', [], { sites, isMasked: true })
  t.deepEqual([played.failures, played.secrecy.breaches, warned(played, 'secure-group-ended')], [[], [], 'abc'])
  t.deepEqual(played.models.a, played.models.d)
  t.true(played.marks.every(mark => mark.at < 20 || weightIn(played.models.a!, mark) === 0))
})
