import test from 'ava'
import type { TelemetryEvent } from '../../../../../src/core/events/telemetry.ts'
import { random } from '../../../../../src/core/math/random.ts'
import { VirtualTime } from '../../../../../src/core/time/virtual-time.ts'
import { createLinks } from '../../../../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../../../../src/network/simulation/simulated-network.ts'
import type { Transport } from '../../../../../src/network/transport.ts'
import { takePartition } from '../../../../../src/peer/starting/joining/take-partition.ts'

const NAMES = 'abcdefghijklmnopqrst'

/** Peers on wide-area links that know only whom they dial. */
function world(seed: number) {
  const time = new VirtualTime()
  const id = (name: string) => `${random(`${seed}${name}`).integer(1000)}-${name}`
  const links = createLinks({ kind: 'wan' }, [...NAMES].map(id), random(seed))
  const network = simulatedNetwork({ time, random: random(seed), links }, { neighbours: 0 })
  const over = new AbortController()
  const transports: Transport[] = []
  const events: TelemetryEvent[] = []
  const telemetry = { record: (event: TelemetryEvent) => void events.push(event) }
  async function join(name: string, via?: string, init: { fixed?: number | null; preferred?: number } = {}) {
    const transport = network.transport(id(name))
    transports.push(transport)
    await transport.start()
    await time.sleep(1)
    if (via) await transport.dial(`/simulated/${id(via)}`, over.signal)
    return await takePartition({ transport, clock: time, telemetry }, { run: 'run', count: 4, ...init }, over.signal)
  }
  const run = (main: () => Promise<void>) => time.run(main().finally(() => over.abort()))
  return { time, events, transports, join, run, kill: (name: string) => network.kill(id(name)) }
}

const scenario = test.macro(
  async (t, play: (swarm: ReturnType<typeof world>) => Promise<number[]>, expected: string) => {
    for (let seed = 0; seed < 25; seed++) {
      const swarm = world(seed)
      await swarm.run(async () => {
        t.is((await play(swarm)).toSorted().join(''), expected, `seed ${seed}`)
        await swarm.time.sleep(5000)
        t.deepEqual(swarm.events, [])
      })
    }
  },
)

test(
  'two that join at once through different members',
  scenario,
  async ({ join }) => [
    await join('a', undefined, { fixed: 0 }),
    await join('b', 'a'),
    ...(await Promise.all([join('c', 'a'), join('d', 'b')])),
  ],
  '0123',
)

test(
  'four that start at once, in a chain and without a founder',
  scenario,
  ({ join }) => Promise.all([join('a'), join('b', 'a'), join('c', 'b'), join('d', 'c')]),
  '0123',
)

test(
  'eight share four partitions evenly',
  scenario,
  async ({ join }) => {
    const taken = [await join('a')]
    for (const name of 'bcdefgh') taken.push(await join(name, 'a'))
    return taken
  },
  '00112233',
)

test(
  'a peer that reads no data takes no partition',
  scenario,
  async ({ join }) => {
    await join('e', undefined, { fixed: null })
    return await Promise.all([...'abcd'].map(name => join(name, 'e')))
  },
  '0123',
)

test('a restarted peer keeps its partition, unless a newcomer took it meanwhile', async t => {
  const { join, kill, run, time } = world(0)
  await run(async () => {
    await join('a', undefined, { fixed: 0 })
    await join('b', 'a', { fixed: 1 })
    for (let life = 0; life < 2; life++) {
      t.is(await join('c', 'a', { preferred: 3 }), 3)
      kill('c')
      await time.sleep(1000)
    }
    t.is(await join('d', 'b', { preferred: 3 }), 3)
    t.is(await join('c', 'a', { preferred: 3 }), 2)
  })
})

test('a peer warns once when another takes its partition while one is unused', async t => {
  const { join, run, time, events } = world(0)
  await run(async () => {
    await join('b', 'a', { fixed: await join('a') })
    await time.sleep(20_000)
  })
  t.deepEqual(
    events.map(event => event.type === 'warning' && event.reason),
    ['partition-shared'],
  )
})

test('a newcomer dials two peers for each partition, however large the swarm', async t => {
  const { join, run, transports } = world(0)
  await run(async () => {
    for (const name of NAMES) await join(name, name === 'a' ? undefined : 'a')
    t.is(transports.at(-1)?.connected().length, 8)
  })
})
