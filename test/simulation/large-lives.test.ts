import test from 'ava'
import { findingsOf } from '../lives/checks.ts'
import { drawLargeLife, drawLife, LINGER } from '../lives/life.ts'
import { Play } from '../lives/play.ts'
import { explain } from '../lives/shrink.ts'

for (const life of [0, 1, 5, 49, 105].map(drawLargeLife))
  test.serial(`large life ${life.seed}: ${Object.keys(life.sites).length} sites under ${life.algorithm}`, async t => {
    t.is(await explain(life, { shrinks: false }), undefined)
  })

// This life is calm. One of its 24 sites has ten neighbours and an uplink of 2 Mb/s, so its shards arrive an exchange late.
for (const policy of ['none', 'polynomial'])
  test.serial(`under fragments with the staleness policy ${policy}, a site on a slow uplink has its share`, async t => {
    const life = { ...drawLife(1042), algorithm: 'fragments', staleness: { policy } } as const
    t.like(life, { faults: [undefined], sites: { f: { up: 2 } } })
    t.is(await explain(life, { shrinks: false }), undefined)
  })

test.serial('each side of a partition of 40 sites waits once, and the verdict names only the smaller', async t => {
  const [few, most] = ['abcdefghijkl', 'mnopqrstuvwxyzABCDEFGHIJKLMN']
  const played = await new Play({
    ...{ seed: 0, algorithm: 'pairwise', length: 40, heartbeatGrows: true },
    ...{ hasDeadline: false, checkpointEvery: 10, hasSmallStore: false },
    sites: Object.fromEntries([...few, ...most].map((id, i) => [id, { step: 4 + (i % 5) / 2 }])),
    faults: [{ kind: 'partition', sites: few, at: 30, to: 230 }],
  }).run()
  t.deepEqual(findingsOf(played), {})
  const waits = played.all('waiting').filter(({ wait }) => wait?.reason === 'away')
  t.true(waits.at(-1)!.at < 30 + LINGER + 15, `${waits.at(-1)!.at} s`)
  t.deepEqual(
    played.all('result', 'a')[0]!.missing.map(({ peer }) => peer),
    [...few],
  )
})
