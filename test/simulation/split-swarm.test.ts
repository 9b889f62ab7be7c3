import test from 'ava'
import type { ExchangeEvent, Recorded } from '../../src/core/events/telemetry.ts'
import { tinySpecification } from '../support/swarm-in-process.ts'
import { processFolder, tinyTextFile } from '../support/tiny-text.ts'
import { trainVirtualSwarm } from '../support/virtual-swarm.ts'

const text = tinyTextFile(processFolder())
const HALVES = [
  ['a', 'b', 'c'],
  ['d', 'e', 'f'],
]
/** Virtual seconds between which the halves do not reach each other. Peers miss each other after four. */
const SPLIT = { from: 4, until: 24 }

test('two halves that trained apart find each other and merge, and neither loses its progress', async t => {
  const { recorded, all } = await trainVirtualSwarm({
    specification: tinySpecification(text, {
      steps: 700,
      data: { paths: [text], partitions: 6 },
      averaging: { every: 5 },
      heartbeat: { interval: 1, timeout: 4 },
      evaluation: { every: 20, batches: 4 },
    }),
    peers: Object.fromEntries(HALVES.flat().map(name => [name, {}])),
    links: { kind: 'uniform', latency: 20 },
    seed: 'a',
    disturb: async ({ network, time }) => {
      time.schedule(1000 * SPLIT.from, () => network.partition(HALVES))
      time.schedule(1000 * SPLIT.until, () => network.heal())
    },
  })
  const secondsOf = ({ time }: Recorded) => (time - recorded[0]!.time) / 1000
  const isWithin = ({ by, partner }: Recorded<ExchangeEvent>) =>
    HALVES.some(half => half.includes(by) && half.includes(partner))
  const exchanges = HALVES.flat().flatMap(peer => all(peer, 'exchange').filter(({ outcome }) => outcome === 'ok'))
  const across = exchanges.filter(event => !isWithin(event))
  // An exchange under way when the link was cut may still end.
  t.false(across.some(event => secondsOf(event) > SPLIT.from + 1 && secondsOf(event) < SPLIT.until))

  const end = secondsOf(recorded.at(-1)!)
  const recent = (events: typeof exchanges) => events.filter(event => secondsOf(event) > end - 15)
  const distance = (events: typeof exchanges) => events.reduce((sum, each) => sum + each.distance, 0) / events.length
  const [between, inside] = [distance(recent(across)), distance(recent(exchanges.filter(isWithin)))]
  t.true(between < 2 * inside, `${between} between the halves, ${inside} inside them`)

  for (const peer of HALVES.flat()) {
    const losses = all(peer, 'evaluation')
    const before = losses.findLast(event => secondsOf(event) < SPLIT.until)!.loss
    const after = losses.filter(event => secondsOf(event) > SPLIT.until).map(({ loss }) => loss)
    t.true(Math.max(...after) < 1.05 * before, `${peer}: ${before}, then ${Math.max(...after)}`)
    t.true(after.at(-1)! < 0.9 * before, `${peer}: ${before} -> ${after.at(-1)}`)
  }
})
