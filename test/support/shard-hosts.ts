import { expertsOf, mixtureOf } from '../../src/compute/models/registry.ts'
import { ShardTrainers } from '../../src/compute/trainer/shard-trainers.ts'
import type { TrainerState } from '../../src/compute/trainer/trainer.ts'
import type { TrainerPool } from '../../src/compute/trainer/trainer-pool.ts'
import type { Recorded } from '../../src/core/events/telemetry.ts'
import { random } from '../../src/core/math/random.ts'
import { expertName, trainedShards } from '../../src/core/model/shard-layout.ts'
import { VirtualTime } from '../../src/core/time/virtual-time.ts'
import { abortableClock, outlived } from '../../src/experiment/simulation/abortable-clock.ts'
import { openPool } from '../../src/experiment/simulation/open-pool.ts'
import { timedGraph } from '../../src/experiment/simulation/timed-graph.ts'
import { deriveTransport } from '../../src/network/derived-transport.ts'
import { createLinks, type LinksInit } from '../../src/network/simulation/links.ts'
import { type SimulatedNetwork, simulatedNetwork } from '../../src/network/simulation/simulated-network.ts'
import type { Transport } from '../../src/network/transport.ts'
import { createPeer, type PeerInit } from '../../src/peer/peer.ts'
import { type CopyStore, memoryCopies } from '../../src/run/checkpoint/copy-store.ts'
import { divisionOf } from '../../src/run/specification/division.ts'
import type { RunSpecification } from '../../src/run/specification/schema.ts'

/** A machine through all its restarts. Its peer's id is `id-<name>`. */
export class Host {
  readonly events: Recorded[] = []
  /** The first of a life has the parameters that it begins with. */
  readonly checkpoints: (TrainerState & NonNullable<PeerInit['resumed']>)[] = []
  copies: CopyStore = memoryCopies()
  readonly collected = new Map<string, Float32Array>()
  transport: Transport | undefined
  stepMs = 500
  ended: Promise<number | undefined> = Promise.resolve(undefined)
  kill = (): void => {}
  /** As Ctrl-C does. */
  stop = (): void => {}
  onOpen = (_protocol: string): void => {}

  all<K extends Recorded['type']>(type: K): Extract<Recorded, { type: K }>[] {
    return this.events.filter((event): event is Extract<Recorded, { type: K }> => event.type === type)
  }

  get step(): number {
    return this.all('step').at(-1)?.step ?? 0
  }

  get result(): Extract<Recorded, { type: 'result' }> {
    return this.all('result').at(-1)!
  }

  warnings(reason: string): string[] {
    return this.all('warning').flatMap(event => (event.reason === reason ? event.message : []))
  }
}

/** Hosts of one stage, slice or expert each, with real gradients in virtual time. */
export class ShardHosts {
  readonly time = new VirtualTime()
  readonly network: SimulatedNetwork
  readonly hosts = { a: new Host(), b: new Host(), c: new Host() }
  /** The organizer's orders, by part. */
  readonly resets: Record<string, number> = {}
  readonly #specification: RunSpecification
  readonly #pool: TrainerPool

  static async play(
    specification: RunSpecification,
    script: (swarm: ShardHosts, hosts: ShardHosts['hosts']) => Promise<void>,
    links: LinksInit = { kind: 'uniform', latency: 5 },
  ): Promise<ShardHosts['hosts']> {
    const pool = await openPool(specification, { peers: 3 })
    const swarm = new ShardHosts(specification, pool, links)
    const giveUp = () => swarm.time.sleep(3_600_000).then(() => Promise.reject(new Error('Stuck for an hour')))
    try {
      await swarm.time.run(Promise.resolve().then(() => Promise.race([script(swarm, swarm.hosts), giveUp()])))
      return swarm.hosts
    } finally {
      for (const host of Object.values(swarm.hosts)) host.kill()
      await pool.close()
    }
  }

  private constructor(specification: RunSpecification, pool: TrainerPool, init: LinksInit) {
    this.#specification = specification
    this.#pool = pool
    const links = createLinks(init, ['id-a', 'id-b', 'id-c'], random('links'))
    this.network = simulatedNetwork({ time: this.time, random: random('network'), links })
  }

  async until(isDone: () => unknown): Promise<void> {
    while (!isDone()) await this.time.sleep(100)
  }

  /** From its last checkpoint, if it has one. */
  async start(name: keyof ShardHosts['hosts'], part: number, init: Partial<PeerInit> = {}): Promise<void> {
    const [{ time, network }, specification, pool] = [this, this.#specification, this.#pool]
    const [host, id, death] = [this.hosts[name], `id-${name}`, new AbortController()]
    host.kill()
    host.kill = () => {
      if (!death.signal.aborted) network.kill(id)
      death.abort()
    }
    const clock = abortableClock(time, death.signal)
    const [division, trains] = [divisionOf(specification), mixtureOf(specification.model) && [expertName(part)]]
    const role = { partition: 0, stream: id, clock }
    const { trainer } = await time.busy(
      division
        ? new ShardTrainers(pool, division).trainer({
            ...role,
            part,
            compute: (task, share) =>
              outlived(
                time.busy(task()).finally(() => time.sleep(share * host.stepMs)),
                death.signal,
              ),
          })
        : pool.trainer({
            ...role,
            expert: expertsOf(specification.model) && part,
            trains,
            adapt: graph => timedGraph(graph, time, () => host.stepMs, death.signal),
          }),
    )
    const resumed = host.checkpoints.at(-1)
    if (resumed) await trainer.restore(resumed)
    const resets = (part: string): number => this.resets[part] ?? 0
    const orders = { hasEnded: () => false, isRemoved: () => false, watch: () => () => {}, resets }
    const plain = network.transport(id)
    const open: Transport['open'] = (peer, protocol, ...rest) => {
      host.onOpen(protocol)
      return plain.open(peer, protocol, ...rest)
    }
    const transport = deriveTransport(plain, { orders, open })
    host.transport = transport
    await transport.start()
    const stopping = new AbortController()
    host.stop = () => stopping.abort()
    host.ended = createPeer(
      {
        ...{ transport, trainer, clock, copies: host.copies, random: random(`${id} ${time.now()}`) },
        telemetry: {
          record: event => void (death.signal.aborted || host.events.push({ ...event, time: time.now(), by: id })),
        },
        storePart: async ({ name, parameters }) => void host.collected.set(name, parameters),
        checkpoints: {
          async write(state) {
            host.checkpoints.push({ ...state, parameters: state.parameters.slice(), optimizer: {}, optimizerAge: 0 })
            return { path: name, bytes: 0 }
          },
        },
      },
      { specification, name, resumed, hosts: trains && trainedShards(pool.layout, trains), ...init },
    ).run(stopping.signal)
  }
}
