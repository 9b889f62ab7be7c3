import { quantile } from 'd3-array'
import type { Trainer } from '../../compute/trainer/trainer.ts'
import { workerTrainer } from '../../compute/trainer/worker-trainer.ts'
import type { CallsEvent, TelemetryEvent } from '../../core/events/telemetry.ts'
import { median } from '../../core/math/median.ts'
import { random } from '../../core/math/random.ts'
import { Reputation } from '../../core/mesh/reputation.ts'
import { type Division, splitShardName, splitShardNames } from '../../core/model/shard-layout.ts'
import { systemClock, systemTimer } from '../../core/time/clock.ts'
import { abortable } from '../../core/time/deadline.ts'
import { libp2pTransport } from '../../network/libp2p/transport.ts'
import { createLinks } from '../../network/simulation/links.ts'
import { simulatedNetwork } from '../../network/simulation/simulated-network.ts'
import type { Transport } from '../../network/transport.ts'
import { connectShard } from '../../peer/shards/hosting/shard-calls.ts'
import { trainerConfig } from '../../run/model/trainer-settings.ts'
import { parseSpecification } from '../../run/specification/parse.ts'

export interface PartsBenchmarkInit {
  division: Division
  /** The number of peers, at least one for each stage or slice. */
  peers: number
  preset: keyof typeof partsPresets
  /**
   * Simulated links, with Mb/s in each direction and a one-way latency in milliseconds.
   * @default real connections on 127.0.0.1
   */
  links?: { bandwidth: number; latency: number } | undefined
}

export interface PartsBenchmark {
  /** The number of stages or of slices. Only one of the two is present. */
  stages?: number
  slices?: number
  peers: number
  /** The split model's tokens per second, relative to the same peers training a whole model each at the same time. */
  fractionOfIdeal: number
  tokensPerSecond: number
  /** The bytes that all peers together sent for each token. */
  bytesPerToken: number
  /** Milliseconds from the end of the first stage's forward pass to its gradient; for slices, of a whole micro-batch. */
  callMs: { p50: number; p95: number }
}

const partsPresets = {
  tiny: { layers: 3, width: 32, heads: 2, context: 32 },
  small: { layers: 4, width: 128, heads: 4, context: 64 },
  medium: { layers: 6, width: 384, heads: 6, context: 256 },
}

/** The number of repetitions. Each times whole models and then the split one, so that other load affects both. */
const REPETITIONS = 3

/** The least steps of every peer with text in one repetition. The first fills the pipeline and is not counted. */
const STEPS = 5

/** Trains a model in stages or slices on some peers, each with one thread, and beside it the whole model on each of them. */
export async function benchmarkParts(init: PartsBenchmarkInit, signal: AbortSignal): Promise<PartsBenchmark> {
  await using resources = new AsyncDisposableStack()
  const { division, peers } = init
  const counted = division.kind === 'stage' ? { stages: division.count } : { slices: division.count }
  const specification = parseSpecification(
    JSON.stringify({ model: partsPresets[init.preset], ...counted, schedule: { kind: 'constant' } }),
  )
  const open = async (peer: number, part?: number) => {
    const role = { specification, partition: 0, stream: `${peer}`, part }
    const trainer = await workerTrainer(trainerConfig(role, { compute: { threads: 1 } }), { signal })
    resources.defer(() => trainer.close())
    return trainer
  }
  const whole: Trainer[] = []
  const parts: Trainer[] = []
  for (let peer = 0; peer < peers; peer++) {
    whole.push(await open(peer))
    parts.push(await open(peer, peer % division.count))
  }
  const measured = new AbortController()
  const calls = await connect(parts, init, measured.signal, resources)
  const repetitions: { ideal: number; reached: number }[] = []
  for (let repetition = 0; repetition < REPETITIONS; repetition++) {
    const steps = (repetition + 1) * STEPS
    repetitions.push({ ideal: await speed(whole, steps, signal), reached: await speed(parts, steps, signal) })
  }
  measured.abort()
  const passed = calls.filter(({ shard }) => shard === splitShardName(division.kind, 1))
  const times = passed.flatMap(({ ms }) => ms)
  const bytes = calls.reduce((sum, { bytesSent, bytesReceived }) => sum + bytesSent + bytesReceived, 0)
  const { activations } = shardOf(parts[0]!)!
  const tokens = (times.length * activations) / partsPresets[init.preset].width
  return {
    ...counted,
    peers,
    fractionOfIdeal: median(repetitions.map(({ ideal, reached }) => reached / ideal)),
    tokensPerSecond: median(repetitions.map(({ reached }) => reached)),
    bytesPerToken: bytes / tokens,
    callMs: { p50: quantile(times, 0.5)!, p95: quantile(times, 0.95)! },
  }
}

const shardOf = ({ stage, slice }: Trainer) => stage ?? slice

/**
 * Connects the hosts of the stages or slices with each other.
 * @returns the list of calls between them, which is complete once `stopping` has fired
 */
async function connect(
  trainers: readonly Trainer[],
  { division, links }: PartsBenchmarkInit,
  stopping: AbortSignal,
  resources: AsyncDisposableStack,
): Promise<readonly CallsEvent[]> {
  const calls: CallsEvent[] = []
  const telemetry = {
    record: (event: TelemetryEvent) => {
      if (event.type === 'calls' && event.role === 'initiator') calls.push(event)
    },
  }
  const transports = await openTransports(trainers.length, links)
  for (const transport of transports) {
    await transport.start()
    resources.defer(() => transport.stop())
  }
  const names = splitShardNames(division)
  const hosts = (shard: string) =>
    transports.filter((_, peer) => names[peer % names.length] === shard).map(({ id }) => id)
  for (const [peer, transport] of transports.entries()) {
    const trainer = trainers[peer]!
    const reputation = new Reputation(systemClock)
    const components = { transport, clock: systemClock, telemetry, reputation, trainer, stopping, hosts }
    await connectShard({ ...components, run: 'bench' })!.server.start()
    for (const other of transports) if (other !== transport) await transport.learn(other.id, other.addresses())
  }
  return calls
}

async function openTransports(count: number, links: PartsBenchmarkInit['links']): Promise<Transport[]> {
  const ids = Array.from({ length: count }, (_, peer) => `peer-${peer}`)
  if (!links) return await Promise.all(ids.map(() => libp2pTransport({ listen: ['/ip4/127.0.0.1/tcp/0'] })))
  const { bandwidth, latency } = links
  const modelled = createLinks({ kind: 'uniform', latency, up: bandwidth, down: bandwidth }, ids, random('links'))
  const network = simulatedNetwork({ time: systemTimer, random: random('bench'), links: modelled }, { neighbours: 0 })
  return ids.map(id => network.transport(id))
}

/**
 * Runs all trainers at the same time until each one with text has made its steps, and returns their total tokens per
 * second. Trainers with text end by themselves, because stages or slices that were interrupted would stop updating
 * their parameters at the same time.
 * @param steps the total steps of all repetitions so far, including this one
 */
async function speed(trainers: readonly Trainer[], steps: number, signal: AbortSignal): Promise<number> {
  const over = new AbortController()
  const times = trainers.map(() => [] as number[])
  const hasText = (trainer: Trainer) => (shardOf(trainer)?.index ?? 0) === 0
  const withText = times.filter((_, i) => hasText(trainers[i]!))
  const onStep = (own: number[]) => {
    own.push(performance.now())
    if (withText.every(({ length }) => length >= STEPS)) over.abort('measured')
  }
  const either = AbortSignal.any([signal, over.signal])
  const runs = trainers.map((trainer, i) =>
    trainer.run(hasText(trainer) ? steps : Infinity, () => onStep(times[i]!), either),
  )
  await abortable(Promise.all(runs), signal)
  const { tokensPerStep } = trainers[0]!.description
  return withText.reduce((sum, own) => sum + (1000 * tokensPerStep * (own.length - 1)) / (own.at(-1)! - own[0]!), 0)
}
