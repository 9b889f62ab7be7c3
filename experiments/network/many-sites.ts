// Do hundreds of whole peers train one model? Simulated sites have skewed labels and unequal speeds, and a tenth of them restart.
// Prints what they gain over a lone site as a share of what pooled data gains, and a site's control traffic.
//   node experiments/network/many-sites.ts [sites] [steps]

import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TrainerPool } from '../../src/compute/trainer/trainer-pool.ts'
import type { TelemetryEvent } from '../../src/core/events/telemetry.ts'
import { random } from '../../src/core/math/random.ts'
import { systemClock } from '../../src/core/time/clock.ts'
import { VirtualTime } from '../../src/core/time/virtual-time.ts'
import { writeDrawnDigits } from '../../src/experiment/simulation/drawn-digits.ts'
import { openPool } from '../../src/experiment/simulation/open-pool.ts'
import { VirtualPeer } from '../../src/experiment/simulation/virtual-peer.ts'
import { createLinks } from '../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../src/network/simulation/simulated-network.ts'
import { parseSpecification } from '../../src/run/specification/parse.ts'
import type { RunSpecification } from '../../src/run/specification/schema.ts'

const [sites = 256, steps = 100] = process.argv.slice(2, 4).map(Number)
const BATCH = 16
/** Milliseconds of the fastest and the slowest site's step, and for which a site is down. */
const MS = { fastest: 1000, slowest: 3000, down: 20_000 }

await using folder = await mkdtempDisposable(join(tmpdir(), 'murmur-sites-'))
const [images, labels] = await writeDrawnDigits(folder.path)
const runOf = (data: object, batch: number): RunSpecification =>
  parseSpecification(
    JSON.stringify({
      model: { kind: 'mlp', hidden: [32] },
      data: { kind: 'images', images, labels, ...data },
      optimizer: { kind: 'adamw', learningRate: 0.03 },
      schedule: { warmup: 10 },
      batch,
      steps,
      sites: {},
      limits: { peers: Math.max(256, sites) },
    }),
  )
const specification = runOf({ partition: 'dirichlet', alpha: 0.3, partitions: sites }, BATCH)
const pool = await openPool(specification, { peers: sites })
const accuracyOf = async (parameters: Float32Array): Promise<number> =>
  (await pool.evaluate(() => parameters)).metrics.accuracy!

async function trainAlone(from: TrainerPool, partition: number): Promise<number> {
  const { trainer, parameters } = await from.trainer({ partition, stream: 'alone', clock: systemClock })
  await trainer.run(steps, () => {}, new AbortController().signal)
  return await accuracyOf(parameters)
}

const pooled = await trainAlone(await openPool(runOf({ partitions: 1 }, sites * BATCH), { peers: 1 }), 0)
let alone = 0
for (let partition = 0; partition < 8; partition++) alone += (await trainAlone(pool, partition)) / 8

const [time, stream] = [new VirtualTime(), random('many sites')]
// As long as real peer ids, since tables and statuses hold them.
const ids = Array.from({ length: sites }, (_, i) => `site-${String(i).padStart(47, '0')}`)
const network = simulatedNetwork({
  time,
  random: stream.fork('network'),
  links: createLinks({ kind: 'uniform', latency: 25 }, ids, stream),
})
const [models, missing] = [new Set<string>(), new Set<string>()]
const warnings: Record<string, number> = {}
let modelBytes = 0

function record(event: TelemetryEvent): void {
  if (event.type === 'exchange') modelBytes += event.bytesSent
  if (event.type === 'warning') warnings[event.reason] = (warnings[event.reason] ?? 0) + 1
  if (event.type !== 'result') return
  models.add(event.model)
  for (const { peer } of event.missing) missing.add(peer)
}

/** @returns the site's final model */
function live(id: string, partition: number): Promise<Float32Array> {
  const { promise, resolve, reject } = Promise.withResolvers<Float32Array>()
  const stepMs = MS.fastest + (MS.slowest - MS.fastest) * stream.next()
  const peer: VirtualPeer = new VirtualPeer(
    { time, network, pool, random: stream.fork('peers') },
    {
      ...{ id, specification, partition, expert: 0, part: 0, region: 'here', quorum: sites, keepsCheckpoints: true },
      steps: () => () => stepMs,
      onEvent: record,
      onEnd: error => (error ? reject(error) : resolve(peer.last!.parameters)),
    },
  )
  const start = (): void => void time.busy(peer.start()).catch(reject)
  time.schedule(0, start)
  if (partition % 10 !== 5) return promise
  const at = steps * MS.slowest * (0.1 + 0.8 * stream.next())
  time.schedule(at, () => peer.kill())
  time.schedule(at + MS.down, start)
  return promise
}

/** Of the mean site: all that it has sent, but for its exchanges. */
function controlBytes(): number {
  const sent = ids.map(id => network.traffic(id)).map(({ streams, published }) => streams.sent + published.sent)
  return (sent.reduce((sum, bytes) => sum + bytes) - modelBytes) / sites
}

const marks: number[] = []
for (const share of [0.1, 0.9]) time.schedule(share * steps * MS.slowest, () => marks.push(controlBytes()))

const [final] = await time.run(Promise.all(ids.map(live)))
const [together, { user, system }] = [await accuracyOf(final!), process.cpuUsage()]
console.log({
  ...{ sites, models: models.size, missing: missing.size, warnings, alone, together, pooled },
  gain: (together - alone) / (pooled - alone),
  virtualSeconds: time.now() / 1000,
  controlKBPerSecond: {
    whileTraining: (marks[1]! - marks[0]!) / (0.8 * steps * MS.slowest),
    withStartAndEnd: controlBytes() / time.now(),
  },
  peersContacted: network.linkTraffic().length / sites,
  cpuSeconds: (user + system) / 1e6,
})
process.exitCode = models.size === 1 ? 0 : 1
