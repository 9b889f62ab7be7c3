import ava, { type ExecutionContext } from 'ava'
import { random } from '../../src/core/math/random.ts'
import { SPARSE_PROTOCOL } from '../../src/exchange/sparse/protocol.ts'
import { deriveTransport } from '../../src/network/derived-transport.ts'
import { deriveChannel } from '../support/derive-channel.ts'
import { faultyTransport } from '../support/faulty-transport.ts'
import { trainSites, type VirtualSite } from '../support/virtual-sites.ts'

const test = ava.serial
const SPARSE = { averaging: { algorithm: 'sparse' } }
const UNEQUAL = { a: { step: 0.02 }, b: { step: 0.1 }, c: { step: 0.4 } }
const THREE = { a: {}, b: {}, c: {} }
const train = (sites: Record<string, VirtualSite>, settings = {}) => trainSites(sites, { ...SPARSE, ...settings })
type Run = Awaited<ReturnType<typeof train>>

/** The control: three equal sites without faults, beside one alone. */
const [undisturbed, alone] = [await train(THREE), await train({ a: {} })]

const gainOf = (run: Run) => run.accuracy.a! - alone.accuracy.a!

/** Unequal speeds, faults and attacks may cost half of what joining gains without them. */
function endAlike(t: ExecutionContext, run: Run, { sites = 'abc', fetched = '', share = 1 / 2 } = {}) {
  t.log(run.accuracy.a, alone.accuracy.a, [...sites].map(id => run.warnings(id).join()).join(' | '))
  t.true(gainOf(undisturbed) > 0.15)
  t.true(gainOf(run) > share * gainOf(undisturbed))
  shareModel(t, run, sites, fetched)
}

function shareModel(t: ExecutionContext, run: Run, sites = 'abc', fetched = '') {
  for (const id of sites) {
    t.like(run.result(id), { model: run.result('a').model, finalMean: true })
    t.deepEqual(run.parameters(id), run.parameters('a'))
    t.deepEqual(run.all(id, 'final-mean'), [])
    if (!fetched.includes(id))
      t.false(
        run.all(id, 'state').some(({ state }) => state === 'fetching'),
        `${id} fetched the model`,
      )
  }
}

function waited(run: Run, id: string, cause: 'sitesMs' | 'networkMs') {
  const steps = run.all(id, 'step')
  return (
    steps.reduce((sum, step) => sum + (step.waited?.[cause] ?? 0), 0) /
    steps.reduce((sum, step) => sum + step.wallMs, 0)
  )
}

test('equal sites learn each other’s classes without a warning', t => {
  endAlike(t, undisturbed)
  t.deepEqual([...'abc'].flatMap(undisturbed.warnings), [])
})

test('a fast site waits for the slow one, and not for the network', async t => {
  const run = await train(UNEQUAL)
  endAlike(t, run)
  t.true(waited(run, 'a', 'sitesMs') > 0.9)
  t.is(waited(run, 'a', 'networkMs'), 0)
})

test('under a deadline, speed buys no influence', async t => {
  const run = await train(UNEQUAL, { steps: undefined, time: '1m' })
  endAlike(t, run)
  t.true(run.all('a', 'step').length > 15 * run.all('c', 'step').length)
})

test('sites can be weighed by their examples', async t => {
  endAlike(t, await train(THREE, { sites: { weights: 'examples' } }))
})

test('a site that crashes gets the missing updates, and not the model', async t => {
  const run = await train({ ...THREE, c: { dies: 28, restarts: 100 } })
  endAlike(t, run)
  t.true(run.all('c', 'step').length <= 200)
})

test('so does one that sleeps under a deadline', async t => {
  endAlike(t, await train({ ...THREE, c: { sleeps: [15, 40] } }, { steps: undefined, time: 100 }))
})

test('a site whose missing updates only trickle in fetches the model instead', async t => {
  const ports: VirtualSite['ports'] = time => ({
    transport: inner =>
      deriveTransport(inner, {
        async open(peer, protocol, ...rest) {
          const channel = await inner.open(peer, protocol, ...rest)
          if (protocol !== SPARSE_PROTOCOL.id || time.now() < 60_000 || time.now() > 65_000) return channel
          return deriveChannel(channel, {
            async *receiveBulk(length, signal) {
              await time.sleep(1000, signal)
              yield* channel.receiveBulk(length, signal)
            },
          })
        },
      }),
  })
  const run = await train({ ...THREE, c: { dies: 15, restarts: 60, ports } }, { steps: undefined, time: 140 })
  t.true(run.all('c', 'step').find(({ at }) => at > 60)!.at < 90)
  t.true(run.all('c', 'state').some(({ state }) => state === 'fetching'))
  endAlike(t, run, { fetched: 'c' })
})

test('two halves that trained apart add up their updates', async t => {
  const apart: VirtualSite = { apart: [10, 35] }
  endAlike(t, await train({ a: {}, b: {}, c: apart, d: apart }, { steps: undefined, time: 80 }), { sites: 'abcd' })
})

test('only a late site fetches the model', async t => {
  endAlike(t, await train({ ...THREE, c: { joins: 10 } }), { fetched: 'c' })
})

test('sites join one that began alone', async t => {
  endAlike(t, await train({ a: {}, b: { joins: 5 }, c: { joins: 8 } }), { fetched: 'bc' })
})

test('sites that all crash go on from the best checkpoint', async t => {
  const run = await train({
    a: { dies: 20, restarts: 40 },
    b: { dies: 25, restarts: 41 },
    c: { dies: 25, restarts: 60 },
  })
  endAlike(t, run, { fetched: 'abc' })
})

test('a site alone trains as it would without averaging', async t => {
  t.is(alone.result('a').model, (await trainSites({ a: {} })).result('a').model)
})

test('on a slow link, dense averaging names the network and its remedy, and sparse keeps the link full', async t => {
  const onLink = (settings: object, megabits = 0.3, sites = 'abc') =>
    trainSites(
      Object.fromEntries([...sites].map(id => [id, { step: 0.04 }])),
      {
        model: { kind: 'mlp', hidden: [1024] },
        optimizer: { kind: 'adamw', learningRate: 0.01 },
        steps: 250,
        ...settings,
      },
      10,
      megabits,
    )
  for (const dense of [await onLink({}), await onLink({ averaging: { algorithm: 'local-sgd', every: 5 } }, 3)]) {
    t.log(waited(dense, 'a', 'networkMs'))
    t.true(waited(dense, 'a', 'networkMs') > 0.6)
    t.regex(dense.all('a', 'warning').find(({ reason }) => reason === 'link-limited')!.message, /algorithm=sparse/)
    t.false(dense.all('a', 'progress').some(({ mostlyWaits }) => mostlyWaits))
  }
  const [slow, fast] = [await onLink(SPARSE), await onLink(SPARSE, 100)]
  const sent = (run: Run) => run.all('a', 'exchange').reduce((sum, { bytesSent }) => sum + bytesSent, 0)
  t.log(sent(slow), sent(fast), fast.accuracy.a, waited(slow, 'a', 'networkMs'))
  shareModel(t, slow)
  for (const seed of [1, 2, 3]) {
    const together = seed === 1 ? slow : await onLink({ ...SPARSE, seed })
    const lone = await onLink({ ...SPARSE, seed }, 0.3, 'a')
    t.log(together.accuracy.a, lone.accuracy.a)
    t.true(together.accuracy.a! > lone.accuracy.a! + 0.1, `seed ${seed}`)
  }
  t.true(
    waited(slow, 'a', 'networkMs') > 0.5 && waited(slow, 'a', 'sitesMs') < 0.1,
    'so short a run waits for the link',
  )
  t.true(sent(slow) > (0.5 * slow.seconds * 0.3e6) / 8, 'it uses most of the link')
  t.true(sent(slow) < (slow.seconds * 0.3e6) / 8, 'and no more')
  t.true(sent(fast) > 1.3 * sent(slow))
})

/**
 * Streams break before and after any message, which loses updates and confirmations, so updates are sent again. Delays reorder the sites'
 * updates, and let a partner's copy overtake the author's.
 */
const unreliable =
  (seed: string): VirtualSite['ports'] =>
  time => ({
    transport(transport) {
      const stream = random(seed)
      const faulty = faultyTransport(transport, async () => {
        if (stream.integer(150) === 0) await time.sleep(stream.integer(6000))
        return stream.integer(60) === 0
      })
      const by = (protocol: string) => (protocol === SPARSE_PROTOCOL.id ? faulty : transport)
      return deriveTransport(transport, {
        open: (peer, protocol, signal) => by(protocol).open(peer, protocol, signal),
        handle: (protocol, handler) => by(protocol).handle(protocol, handler),
      })
    },
  })

test('loss, duplication, reordering and crashes leave one model', async t => {
  const gains: number[] = []
  for (let seed = 0; seed < Number(process.env.MURMUR_TEST_SEEDS ?? 4); seed++) {
    const stream = random(seed)
    const site = (id: string): VirtualSite => ({ step: 0.2 + stream.integer(20) / 100, ports: unreliable(id + seed) })
    const dies = 5 + stream.integer(5000) / 100
    const c = { ...site('c'), dies, restarts: dies + 1 + stream.integer(30) }
    const d = { ...site('d'), dies: 5 + stream.integer(5000) / 100 }
    const run = await train({ a: site('a'), b: site('b'), c, d })
    shareModel(t, run, 'abc', 'c')
    gains.push(gainOf(run))
  }
  // Accuracy varies by over 30 points with the order of these faults, so the swarm only has to beat a site alone on average.
  t.true(gains.reduce((sum, gain) => sum + gain) / gains.length > 0.05, `${gains}`)
})

for (const attack of ['stalling', 'rushing', 'false-moments', 'stale-replay', 'scaling', 'sign-flip'] as const) {
  test(`${attack} neither splits nor ruins the honest sites`, async t => {
    const run = await train({ ...THREE, d: { attack } })
    endAlike(t, run)
    t.is(run.warnings('d').includes('updates-clipped'), ['stale-replay', 'scaling', 'sign-flip'].includes(attack))
  })
}
