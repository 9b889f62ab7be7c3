import { createHash } from 'node:crypto'
import type { TrainingGraph } from '../../src/compute/engine/engine.ts'
import type { PrivacyOptions } from '../../src/compute/privacy/privacy-settings.ts'
import type { Trainer } from '../../src/compute/trainer/trainer.ts'
import type { TrainerConfig } from '../../src/compute/trainer/trainer-config.ts'
import { TrainerPool } from '../../src/compute/trainer/trainer-pool.ts'
import type { Recorded, TelemetryEvent } from '../../src/core/events/telemetry.ts'
import { random } from '../../src/core/math/random.ts'
import type { ParameterLayout } from '../../src/core/model/layout.ts'
import { trainedShards } from '../../src/core/model/shard-layout.ts'
import { VirtualTime } from '../../src/core/time/virtual-time.ts'
import { timedGraph } from '../../src/experiment/simulation/timed-graph.ts'
import { repeatable } from '../../src/experiment/simulation/virtual-peer.ts'
import { computeTime } from '../../src/network/simulation/compute-time.ts'
import { createLinks, type LinksInit } from '../../src/network/simulation/links.ts'
import { type SimulatedNetwork, simulatedNetwork } from '../../src/network/simulation/simulated-network.ts'
import type { Transport } from '../../src/network/transport.ts'
import { createPeer, type Peer } from '../../src/peer/peer.ts'
import type { PauseReason } from '../../src/peer/training/limits/pauses.ts'
import type { CheckpointStore } from '../../src/run/checkpoint/checkpoint-store.ts'
import { trainerConfig } from '../../src/run/model/trainer-settings.ts'
import type { ReportStore } from '../../src/run/records/report-files.ts'
import type { RunSpecification } from '../../src/run/specification/schema.ts'

export interface VirtualSwarmInit {
  specification: RunSpecification
  /** Of all trainers, which then share its partition. @default that of the specification, which then names the data */
  config?: TrainerConfig
  /** By name. The n-th peer trains on the n-th partition. */
  peers: Readonly<Record<string, VirtualMember>>
  links: LinksInit
  /** Speeds relative to a step of 100 ms. @default 1 */
  speeds?: Readonly<Record<string, number>>
  seed: string
  /** Starts peers that lie, before the others begin; the signal fires when those have finished. */
  disturb?(world: DisturbedSwarm, signal: AbortSignal): Promise<void>
}

interface DisturbedSwarm {
  network: SimulatedNetwork
  time: VirtualTime
  layout: ParameterLayout
}

interface VirtualMember {
  region?: string
  /** Names of the experts that it trains at first, where it holds all. @default all */
  trains?: readonly string[]
  /** Virtual seconds after which nobody hears of it any more. It goes on alone. @default never */
  lostAt?: number
  /** Virtual seconds between which it pauses. @default never */
  pauses?: readonly [from: number, to: number]
  /** How it protects its data. @default it does not */
  privacy?: PrivacyOptions
  /** Puts something else in its trainer's place. */
  wrap?(trainer: Trainer, time: VirtualTime): Trainer
  /** Makes its computations take virtual time. @default only steps do */
  timed?(graph: TrainingGraph, time: VirtualTime): TrainingGraph
  kept?: CheckpointStore['kept']
  reportStore?: ReportStore
}

export interface VirtualSwarm {
  /** A hash of all events with their times. */
  trace: string
  /** In the order in which they occurred, of all peers. */
  recorded: readonly Recorded[]
  /** By peer. */
  parameters: readonly Float32Array[]
  /** Virtual seconds that the run took. */
  seconds: number
  network: SimulatedNetwork
  all<K extends TelemetryEvent['type']>(peer: string, type: K): Extract<Recorded, { type: K }>[]
}

export function pausing(time: VirtualTime, from: number, to: number): PauseReason {
  return async () => (time.now() >= 1000 * from && time.now() < 1000 * to ? 'on battery power' : undefined)
}

/** Whole peers with real gradients train to the end in virtual time: the outcome does not depend on this machine's load. */
export async function trainVirtualSwarm(init: VirtualSwarmInit): Promise<VirtualSwarm> {
  const { specification, peers } = init
  const pools = new Map<PrivacyOptions | undefined, TrainerPool>()
  try {
    for (const privacy of new Set([undefined, ...Object.values(peers).map(member => member.privacy)])) {
      const config = init.config ?? trainerConfig({ specification, partition: 0 }, { compute: { threads: 1 }, privacy })
      pools.set(privacy, await TrainerPool.open(config))
    }
    return await train(pools, init)
  } finally {
    for (const pool of pools.values()) await pool.close()
  }
}

async function train(
  pools: ReadonlyMap<PrivacyOptions | undefined, TrainerPool>,
  init: VirtualSwarmInit,
): Promise<VirtualSwarm> {
  const { layout } = pools.get(undefined)!
  const { specification, speeds = {} } = init
  const time = new VirtualTime()
  const stream = random(init.seed)
  const ids = Object.keys(init.peers)
  const links = createLinks(init.links, ids, stream.fork('links'))
  const network = simulatedNetwork({ time, random: stream.fork('network'), links })
  const compute = computeTime({ base: 100, speeds: { ...speeds } }, stream.fork('compute'))
  const trace = createHash('sha256')
  const recorded: Recorded[] = []
  const peers: { trainer: Trainer; transport: Transport; peer: Peer }[] = []
  for (const [partition, id] of ids.entries()) {
    const { region, trains, lostAt, pauses, privacy, wrap, timed, kept, reportStore } = init.peers[id]!
    if (lostAt !== undefined) time.schedule(lostAt * 1000, () => network.kill(id))
    const { trainer } = await pools.get(privacy)!.trainer({
      partition: init.config?.own.partition.index ?? partition,
      stream: id,
      trains,
      clock: time,
      secret: repeatable(stream.fork('secret').fork(id)),
      adapt: graph => timed?.(graph, time) ?? timedGraph(graph, time, compute.steps(id), new AbortController().signal),
    })
    const transport = network.transport(id)
    const peer = createPeer(
      {
        transport,
        trainer: wrap?.(trainer, time) ?? trainer,
        checkpoints: { write: async ({ step }) => ({ path: `${id}-${step}`, bytes: 1 }), kept },
        reportStore,
        clock: time,
        random: stream.fork(id),
        pauseReason: pauses && pausing(time, ...pauses),
        telemetry: {
          record(event) {
            recorded.push({ ...event, time: time.date(), by: id })
            trace.update(JSON.stringify([time.now(), id, event]))
          },
        },
      },
      { specification, quorum: ids.length, region, hosts: trains && trainedShards(layout, trains) },
    )
    peers.push({ trainer, transport, peer })
  }
  const { signal } = new AbortController()
  const main = async () => {
    const finished = new AbortController()
    await init.disturb?.({ network, time, layout }, finished.signal)
    for (const { transport } of peers) await transport.start()
    await Promise.all(peers.map(({ peer }) => peer.run(signal)))
    finished.abort('finished')
    for (const { transport } of peers) await transport.stop()
  }
  await time.run(main())
  return {
    trace: trace.digest('hex'),
    recorded,
    parameters: await Promise.all(peers.map(async ({ trainer }) => (await trainer.save()).parameters.slice())),
    seconds: time.now() / 1000,
    network,
    all: (peer, type) =>
      recorded.filter(
        (event): event is Extract<Recorded, { type: typeof type }> => event.by === peer && event.type === type,
      ),
  }
}
