import test from 'ava'
import type { TelemetryEvent } from '../../../../../src/core/events/telemetry.ts'
import { random } from '../../../../../src/core/math/random.ts'
import { layoutModel } from '../../../../../src/core/model/shard-layout.ts'
import { abortable } from '../../../../../src/core/time/deadline.ts'
import { VirtualTime } from '../../../../../src/core/time/virtual-time.ts'
import { Membership } from '../../../../../src/network/membership/membership.ts'
import { createLinks } from '../../../../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../../../../src/network/simulation/simulated-network.ts'
import { COPY_PROTOCOL } from '../../../../../src/peer/shards/copies/copy-protocol.ts'
import { MixtureHosting } from '../../../../../src/peer/shards/copies/mixture-hosting.ts'
import { LocalHost } from '../../../../support/local-host.ts'

const EXPERTS = ['expert-0', 'expert-1']
const COPY_EVERY = 10
const STEP_MS = 100
/** What the last step of a peer that leaves makes of its values, which begin as 1. */
const LAST_VALUE = 2
const run = 'run'
const { signal } = new AbortController()

interface Role {
  trains: readonly string[]
  /** Says that it trains them, and sends nothing. */
  claims?: boolean
  /** Leaves the streams of those that ask open. */
  stalls?: boolean
  invents?: readonly string[]
  /** The step after which it leaves politely. */
  leaves?: number
}

/** By peer. */
interface Shared {
  trained: Record<string, readonly string[]>
  events: Record<string, TelemetryEvent[]>
  /** The first value of each expert, rounded, in the end. */
  values: Record<string, Record<string, number>>
}

/** Peers whose trainers only add noise. */
async function share(peers: Readonly<Record<string, Role>>, seconds: number): Promise<Shared> {
  const experts = [...new Set(Object.values(peers).flatMap(({ trains }) => trains))].sort()
  const layout = layoutModel(
    ['embedding', ...experts].map(part => ({ name: `${part}.w`, shape: [100], part })),
    1,
  )
  const time = new VirtualTime()
  const ids = Object.keys(peers)
  const stream = random('sharing')
  const links = createLinks({ kind: 'uniform', latency: 5 }, ids, stream.fork('links'))
  const network = simulatedNetwork({ time, random: stream.fork('network'), links })
  const trained = Object.fromEntries(Object.entries(peers).map(([id, { trains }]) => [id, trains]))
  const events: Record<string, TelemetryEvent[]> = {}
  const values: Shared['values'] = {}
  const main = async () => {
    const members = await Promise.all(
      Object.entries(peers).map(async ([id, { claims = false, stalls = false, invents = [], leaves = Infinity }]) => {
        const transport = network.transport(id)
        await transport.start()
        const common = { transport, clock: time, random: stream.fork(id) }
        const membership = new Membership(common, { run, heartbeatMs: 500, timeoutMs: 2000 })
        const announce = () =>
          membership.update({ state: 'training', shards: ['embedding', ...trained[id]!, ...invents] })
        announce()
        await membership.start(signal)
        const parameters = new LocalHost(new Float32Array(layout.length).fill(1), stream.fork(id))
        const own: TelemetryEvent[] = []
        events[id] = own
        const hosting = new MixtureHosting(
          {
            ...common,
            parameters: Object.assign(parameters, { takeFeedback: async () => {}, applyFeedback: async () => {} }),
            telemetry: { record: event => own.push(event) },
            run,
            layout,
            membership,
            step: () => parameters.step,
            trained: () => trained[id]!,
            async train(experts) {
              trained[id] = experts
              announce()
            },
          },
          { copyEvery: COPY_EVERY, feedback: false, interval: 500, timeout: 2000, pinned: [] },
        )
        if (!claims) await hosting.start(false, signal)
        if (stalls)
          await transport.handle(COPY_PROTOCOL.id, (_, inner) => abortable(new Promise<void>(() => {}), inner))
        return { id, parameters, hosting, membership, claims, leaves }
      }),
    )
    while (time.now() < seconds * 1000) {
      await time.sleep(STEP_MS)
      for (const { parameters, hosting, membership, claims, leaves } of members) {
        if (parameters.step === leaves) continue
        parameters.takeStep()
        if (!claims) hosting.onStep(parameters.step)
        if (parameters.step < leaves) continue
        parameters.values.fill(LAST_VALUE)
        await hosting.stop()
        await hosting.handOver()
        await membership.stop(signal)
      }
    }
    for (const { id, parameters, hosting, membership } of members) {
      values[id] = Object.fromEntries(
        layout.shards.map(({ name, offset }) => [name, Math.round(parameters.values[offset]!)]),
      )
      await hosting.stop()
      await membership.stop(signal)
    }
  }
  await time.run(main())
  return { trained, events, values }
}

test('a peer leaves an expert to one that trains fewer, and then has its copies', async t => {
  const { trained, events } = await share({ a: { trains: EXPERTS }, b: { trains: ['expert-1'] } }, 10)
  t.deepEqual(trained, { a: ['expert-0'], b: ['expert-1'] })
  const copies = events.a!.filter(event => event.type === 'copy')
  t.true(copies.length > 3 && copies.every(({ shard, outcome }) => shard === 'expert-1' && outcome === 'ok'))
})

test('it keeps an expert that the other one only claims to train', async t => {
  const { trained } = await share({ a: { trains: EXPERTS }, b: { trains: ['expert-1'], claims: true } }, 10)
  t.deepEqual(trained.a, EXPERTS)
})

test('an expert whose trainer sends no copies is named, and then taken on', async t => {
  const { trained, events } = await share(
    { a: { trains: ['expert-0'] }, b: { trains: ['expert-1'], claims: true } },
    40,
  )
  t.deepEqual(trained.a, EXPERTS)
  const warning = events.a!.find(event => event.type === 'warning')
  t.like(warning, { reason: 'copy-old' })
  t.regex(warning!.message, /^The copy of expert-1 is \d+ steps old: b claims to train it, but sends no new one$/)
})

// The peer that names the fewest shards keeps the expert, and the first by id takes it on.
for (const [keeper, other] of [
  ['a', 'b'],
  ['b', 'a'],
] as const) {
  test(`the last host of an expert leaves it to ${keeper}, and a trains on from its last values`, async t => {
    const stays = { trains: ['expert-0'] }
    const z = { trains: ['expert-1'], leaves: 2.5 * COPY_EVERY }
    const { trained, events, values } = await share(
      { [keeper]: stays, [other]: { ...stays, invents: ['expert-9'] }, z },
      10,
    )
    t.like(events.z!.at(-1), { detail: `handing expert-1 over to ${keeper}` })
    t.true(trained.a!.includes('expert-1'))
    t.is(values.a!['expert-1'], LAST_VALUE)
  })
}

const SIX = Array.from({ length: 6 }, (_, expert) => `expert-${expert}`)

test('joiners relieve the first peer until all train equally many', async t => {
  const { trained } = await share({ a: { trains: SIX }, b: { trains: ['expert-0'] }, c: { trains: ['expert-1'] } }, 10)
  t.deepEqual(
    Object.values(trained).map(({ length }) => length),
    [2, 2, 2],
  )
  t.deepEqual(Object.values(trained).flat().sort(), SIX)
})

test('a peer does not begin to train an expert from its old copy while the trainer may still send one', async t => {
  const { trained } = await share({ a: { trains: SIX.slice(1), claims: true }, b: { trains: ['expert-0'] } }, 10)
  t.deepEqual(trained.b, ['expert-0'])
})

test('a peer that claims experts which do not exist does not keep others from sharing theirs', async t => {
  const invents = Array.from({ length: 9 }, (_, expert) => `expert-90${expert}`)
  const z = { trains: [], claims: true, invents }
  const { trained } = await share({ a: { trains: SIX }, b: { trains: ['expert-1'] }, z }, 10)
  t.deepEqual([trained.a!.length, trained.b!.length], [3, 3])
})

test('a peer that must keep an expert which another only claims still gives up others', async t => {
  const z = { trains: ['expert-0'], claims: true }
  const { trained } = await share({ a: { trains: SIX }, b: { trains: ['expert-1'] }, z }, 10)
  t.deepEqual([...trained.a!, ...trained.b!].sort(), SIX)
})

test('a host that is asked and stays silent does not hold up the copies of other experts for long', async t => {
  const seconds = 900
  const z = { trains: ['expert-2'], claims: true, stalls: true }
  const { events } = await share({ a: { trains: ['expert-0'] }, b: { trains: ['expert-1'] }, z }, seconds)
  const due = (1000 * seconds) / (COPY_EVERY * STEP_MS)
  for (const [peer, expert] of Object.entries({ a: 'expert-1', b: 'expert-0' })) {
    const { length } = events[peer]!.filter(
      event => event.type === 'copy' && event.shard === expert && event.outcome === 'ok',
    )
    t.true(length > 0.7 * due, `${peer} renewed ${expert} ${length} times where ${due} were due`)
  }
})
