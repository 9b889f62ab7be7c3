import test from 'ava'
import { fineTune } from '../support/staged-sites.ts'

const settings = { stages: 2, steps: 100 }

for (const R of [5, 17])
  test.serial(
    `at R = ${R}, three sites in stages take no longer than one and the waits for the links, and learn as unsplit`,
    async t => {
      const one = await fineTune(t, { R, settings, sites: 1 })
      const three = await fineTune(t, { R, settings })
      const unsplit = await fineTune(t, { R, settings: { steps: settings.steps } })
      const [staged, whole] = [await three.oddScore(), await unsplit.oddScore()]
      t.log({ time: { one: one.time, three: three.time, unsplit: unsplit.time }, odd: { staged, whole } })
      t.true(three.time <= Math.max(2 * one.time, one.time + unsplit.time))
      t.true(staged >= Math.max(0.8, whole - 0.05))
      // The hosts rightly say that their links limit this run.
      t.deepEqual(
        three.all('warning').filter(({ reason }) => reason !== 'link-limited'),
        [],
      )
    },
  )

for (const [algorithm, kills] of [
  ['sparse', 'c0'],
  ['sparse', 'c1'],
  ['local-sgd', 'c1'],
] as const)
  test.serial(`under ${algorithm}, the killed host ${kills} returns, and all end with one model`, async t => {
    const { all, held } = await fineTune(t, {
      R: 5,
      settings: { stages: 2, steps: 60, averaging: { algorithm } },
      kills,
    })
    const returned = all('state').findLast(({ by, state }) => by === kills && state === 'connecting')!.time
    t.true(returned > all('step')[0]!.time)
    t.like(
      all('result').map(({ model, missing }) => ({ model, missing: missing.length })),
      Array(6).fill({ model: all('result')[0]!.model, missing: 0 }),
    )
    for (const [id, values] of Object.entries(held))
      t.true(Buffer.from(values.slice().buffer).equals(Buffer.from(held[`a${id[1]}`]!.slice().buffer)), id)
  })

test.serial("under local-sgd, a later stage's hosts hold a round whenever the sites do", async t => {
  const averaging = { algorithm: 'local-sgd', every: 10 }
  const { all } = await fineTune(t, { R: 1, settings: { stages: 2, steps: 35, averaging } })
  const roundsOf = (id: string): string[] => [
    ...new Set(all('exchange').flatMap(event => (event.by === id && event.outcome === 'ok' ? event.id : []))),
  ]
  for (const id of ['a0', 'a1', 'b1', 'c1']) t.deepEqual(roundsOf(id), ['round-1', 'round-2', 'round-3'], id)
})
