import test, { type ExecutionContext } from 'ava'
import { deriveTransport } from '../../src/network/derived-transport.ts'
import { announceDeparture } from '../../src/peer/sites/departure.ts'
import { ordered } from '../support/orders.ts'
import { trainSites, type VirtualSite } from '../support/virtual-sites.ts'

type Run = Awaited<ReturnType<typeof trainSites>>

function endsAlike(t: ExecutionContext, run: Run, [first, ...others]: string[]): void {
  const { model, missing, remedy } = run.result(first!)
  for (const id of others) t.deepEqual({ ...run.result(id), model, missing, remedy, finalMean: true }, run.result(id))
}

const leaves = (seconds: number): VirtualSite => ({
  dies: seconds + 1,
  ports: time => ({
    transport(transport) {
      let run = ''
      time.schedule(
        1000 * seconds,
        () => void announceDeparture({ transport, clock: time, run }, new AbortController().signal),
      )
      return deriveTransport(transport, {
        subscribe(topic, validate) {
          run = topic.split('/')[1]!
          return transport.subscribe(topic, validate)
        },
      })
    },
  }),
})

for (const algorithm of ['pairwise', 'sparse']) {
  const settings = { steps: 80, averaging: { algorithm }, optimizer: { kind: 'adamw', learningRate: 0.002 } }

  for (const length of [{ steps: 1000 }, { steps: undefined, time: 300 }])
    test.serial(
      `${algorithm}: an order ends the run with one model and no warning, ${JSON.stringify(length)}`,
      async t => {
        const run = await trainSites(
          { x: ordered(15), y: { ...ordered(15.5), step: 0.5 }, z: ordered(16) },
          { ...settings, ...length },
        )
        endsAlike(t, run, ['x', 'y', 'z'])
        t.true(run.seconds < 40)
        const { stoppedAt } = run.all('x', 'report')[0]!
        t.true(stoppedAt! < 0.1)
        for (const id of 'xyz') {
          t.like(run.all(id, 'report')[0], { stoppedBy: 'organizer', stoppedAt })
          t.deepEqual(run.warnings(id), [])
        }
      },
    )

  test.serial(`${algorithm}: the ending takes in a site that returns, and soon gives up one that does not`, async t => {
    const site = ordered(30)
    const run = await trainSites(
      { x: site, y: site, z: { ...site, dies: 10, restarts: 45 }, w: { dies: 10 } },
      settings,
    )
    endsAlike(t, run, ['x', 'y', 'z'])
    t.true(run.seconds < 100)
    t.like(run.all('x', 'waiting').findLast(({ at }) => at < 30)?.wait, { reason: 'away', limitMs: 600_000 })
  })

  test.serial(`${algorithm}: removing an absent site releases the others`, async t => {
    const run = await trainSites({ x: ordered(30, 'z'), y: ordered(30, 'z'), z: { dies: 8 } }, settings)
    endsAlike(t, run, ['x', 'y'])
    t.true(run.all('x', 'step').some(({ at }) => at > 30 && at < 32))
    t.like(run.result('x'), { missing: [{ name: 'z', reason: 'removed' }], remedy: null })
    t.deepEqual(run.warnings('x'), ['site-away'])
  })

  test.serial(`${algorithm}: a departure also releases a site that was away`, async t => {
    const run = await trainSites(
      { x: {}, y: { dies: 10, restarts: 20 }, z: leaves(12) },
      { ...settings, checkpoint: { every: 10 } },
    )
    endsAlike(t, run, ['x', 'y'])
    t.true(run.seconds < 70)
    t.like(run.result('y'), { missing: [{ name: 'z', reason: 'left' }], remedy: null })
  })

  test.serial(`${algorithm}: halves that were apart give one verdict, which names them`, async t => {
    const half: VirtualSite = { apart: [8, 55], step: 0.5 }
    const run = await trainSites(
      { a: { step: 0.5 }, b: { step: 0.5 }, c: half, d: half },
      { ...settings, steps: undefined, time: 55 },
    )
    endsAlike(t, run, ['a', 'b', 'c', 'd'])
    const [partition, ...more] = run.all('a', 'incident').filter(({ kind }) => kind === 'partition')
    t.true(more.length === 0 && Math.abs(partition!.at - partition!.agoMs! / 1000 - 8) < 3)
    t.regex(run.result('a').remedy!, /^The network was split into \(a, b\) and \(c, d\)\./)
  })
}
