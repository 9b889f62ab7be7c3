import test, { type ExecutionContext } from 'ava'
import type { Computation } from '../../../src/compute/pipeline/computing-queue.ts'
import type { Trainer } from '../../../src/compute/trainer/trainer.ts'
import type { TelemetryEvent } from '../../../src/core/events/telemetry.ts'
import { random } from '../../../src/core/math/random.ts'
import { VirtualTime } from '../../../src/core/time/virtual-time.ts'
import { consensusDistance } from '../../../src/core/vectors/vector.ts'
import { abortableClock, outlived } from '../../../src/experiment/simulation/abortable-clock.ts'
import { withReplaceableHandlers } from '../../../src/network/replaceable-handlers.ts'
import { createLinks } from '../../../src/network/simulation/links.ts'
import { type SimulatedNetwork, simulatedNetwork } from '../../../src/network/simulation/simulated-network.ts'
import type { Transport } from '../../../src/network/transport.ts'
import { createPeer, type Peer, type PeerInit } from '../../../src/peer/peer.ts'
import type { PauseReason } from '../../../src/peer/training/limits/pauses.ts'
import type { CheckpointStore } from '../../../src/run/checkpoint/checkpoint-store.ts'
import { trainerConfig } from '../../../src/run/model/trainer-settings.ts'
import type { RunSpecification } from '../../../src/run/specification/schema.ts'
import { stageTrainer } from '../../support/stage-trainer.ts'
import { tinySpecification } from '../../support/swarm-in-process.ts'
import { processFolder, tinyTextFile } from '../../support/tiny-text.ts'
import { pausing } from '../../support/virtual-swarm.ts'

/** Milliseconds. */
const TIMES: Readonly<Record<Computation, number>> = { update: 5, head: 5, backward: 20, forward: 10 }

interface StagePeer {
  id: string
  stage: number
  trainer: Trainer
  events: TelemetryEvent[]
  /** What its last checkpoint says. */
  written: { step: number; tokens: number; hosts?: readonly string[] | undefined } | undefined
  /** The parameters of all its checkpoints. It writes the first when it begins to train. */
  saved: Float32Array[]
  ended: ReturnType<Peer['run']>
  /** Asks it to leave, as Ctrl-C does. */
  stop(): void
  kill(): void
}

const specificationWith = (changes: object) =>
  tinySpecification(tinyTextFile(processFolder()), { shards: 1, ...changes })

/** Peers with one stage or slice each, in virtual time. */
class StagedSwarm {
  readonly time = new VirtualTime()
  readonly #specification: RunSpecification
  readonly #network: SimulatedNetwork
  readonly #transports = new Map<string, Transport>()

  constructor(specification: RunSpecification, ids: readonly string[]) {
    this.#specification = specification
    const links = createLinks({ kind: 'uniform', latency: 10 }, ids, random('links'))
    this.#network = simulatedNetwork({ time: this.time, random: random('network'), links })
  }

  async start(id: string, stage: number, init: Partial<PeerInit> = {}, pauseReason?: PauseReason): Promise<StagePeer> {
    const { time } = this
    const specification = this.#specification
    const [death, leave] = [new AbortController(), new AbortController()]
    const clock = abortableClock(time, death.signal)
    const compute = async <T>(kind: Computation, task: () => Promise<T>) => {
      const result = await outlived(time.busy(task()), death.signal)
      await outlived(time.sleep(TIMES[kind]), death.signal)
      return result
    }
    const role = { specification, partition: 0, stream: id, part: stage }
    const trainer = await stageTrainer(trainerConfig(role, { compute: {} }), { clock, compute })
    if (init.resumed) await trainer.adopt((await trainer.save()).parameters, init.resumed.step)
    const transport = await this.#transport(id)
    const events: TelemetryEvent[] = []
    const telemetry = { record: (event: TelemetryEvent) => void events.push(event) }
    const peer: StagePeer = {
      ...{ id, stage, trainer, events, written: undefined, saved: [] },
      ended: Promise.resolve(undefined),
      stop: () => leave.abort(),
      kill: () => {
        death.abort()
        this.#network.kill(id)
      },
    }
    const checkpoints: CheckpointStore = {
      write: async ({ step, tokens, hosts, parameters }) => {
        peer.saved.push(parameters.slice())
        peer.written = { step, tokens, hosts }
        return { path: id, bytes: 0 }
      },
    }
    const components = { transport, trainer, checkpoints, clock, random: random(id), telemetry, pauseReason }
    peer.ended = createPeer(components, { specification, ...init }).run(leave.signal)
    return peer
  }

  /** A peer that moves keeps it. */
  async #transport(id: string): Promise<Transport> {
    const known = this.#transports.get(id)
    if (known) return known
    const transport = withReplaceableHandlers(this.#network.transport(id))
    this.#transports.set(id, transport)
    await transport.start()
    return transport
  }
}

const steps = ({ events }: StagePeer) => events.filter(event => event.type === 'step')

async function distance(peers: readonly StagePeer[]): Promise<number> {
  return consensusDistance(
    await Promise.all(peers.map(async ({ trainer }) => (await trainer.save()).parameters.slice())),
  )
}

test('four stages with two peers each train in virtual time, though one of them dies', async t => {
  const specification = specificationWith({
    model: { layers: 3, width: 16, heads: 2, context: 16 },
    stages: 4,
    steps: 60,
    heartbeat: { interval: 1, timeout: 5 },
  })
  const ids = Array.from({ length: 8 }, (_, i) => `stage-${i % 4}-${i < 4 ? 'a' : 'b'}`)
  const swarm = new StagedSwarm(specification, ids)
  const { time } = swarm
  const peers: StagePeer[] = []
  const main = async () => {
    await null // the run of virtual time has begun
    for (const [i, id] of ids.entries()) peers.push(await time.busy(swarm.start(id, i % 4, { quorum: ids.length })))
    const victim = peers[6]!
    time.schedule(time.now() + 6000, victim.kill)
    await Promise.all(peers.filter(peer => peer !== victim).map(({ ended }) => ended))
    return victim
  }
  const victim = await time.run(main())
  t.true(steps(victim).length > 0 && steps(victim).length < 60, 'it died in the middle')
  for (const peer of peers.filter(({ stage }) => stage === 0)) {
    t.is(steps(peer).length, 60)
    const losses = steps(peer).map(({ loss }) => loss)
    t.true(losses.at(-1)! < losses[0]! - 1, `${losses[0]} to ${losses.at(-1)}`)
    t.true(peer.events.some(event => event.type === 'evaluation' && event.step === 60))
  }
  for (const stage of [0, 1, 3]) {
    const hosts = peers.filter(peer => peer.stage === stage && peer !== victim)
    t.true((await distance(hosts)) < 1e-2, `stage ${stage}`)
  }
  t.log(`${(time.now() / 1000).toFixed(1)} virtual seconds`)
})

for (const cut of ['stages', 'slices']) {
  for (const [parts, pauser] of [
    [[0, 1, 1], 2],
    [[0, 0, 1], 1],
    [[0, 1], 1],
    [[0, 1], 0],
  ] as const) {
    test(`of hosts of the ${cut} ${parts}, number ${pauser} pauses: training goes on if it has a replica`, async t => {
      const ids = parts.map((_, i) => `peer-${i}`)
      const heartbeat = { interval: 0.5, timeout: 5 }
      const swarm = new StagedSwarm(specificationWith({ [cut]: 2, steps: 100, heartbeat }), ids)
      const { time } = swarm
      const peers: StagePeer[] = []
      const during = await time.run(
        (async () => {
          await null
          for (const [i, id] of ids.entries()) {
            const pauses = i === pauser ? pausing(time, 3, 9) : undefined
            peers.push(await time.busy(swarm.start(id, parts[i]!, { quorum: ids.length }, pauses)))
          }
          await time.sleep(6000)
          const before = peers.map(peer => steps(peer).length)
          await time.sleep(2900)
          const made = peers.map((peer, i) => steps(peer).length - before[i]!)
          await Promise.all(peers.map(({ ended }) => ended))
          return made
        })(),
      )
      t.is(during[pauser], 0)
      t.is(during[0]! > 0, parts.length > 2)
      const { events } = peers[pauser]!
      const pausedAt = events.findIndex(event => event.type === 'state' && event.state === 'paused')
      t.true(pausedAt > 0 && events.findLastIndex(({ type }) => type === 'step') > pausedAt)
      t.is(steps(peers[0]!).at(-1)!.step, 100)
    })
  }
}

async function moving(t: ExecutionContext, changes: object = {}) {
  const heartbeat = { interval: 0.2, timeout: 2 }
  const specification = specificationWith({ stages: 2, steps: 150, heartbeat, ...changes })
  const ids = ['a', 'b', 'c', 'd']
  const swarm = new StagedSwarm(specification, ids)
  const { time } = swarm
  const lives: StagePeer[] = []
  const live = async (id: string, stage: number, resumed?: PeerInit['resumed']): Promise<void> => {
    const peer = await time.busy(swarm.start(id, stage, { moves: () => true, quorum: ids.length, resumed }))
    lives.push(peer)
    const next = await peer.ended
    if (next !== undefined) await live(id, next, peer.written)
  }
  const main = async () => {
    await null // the run of virtual time has begun
    await Promise.all(ids.map((id, i) => live(id, i < 3 ? 0 : 1)))
  }
  await time.run(main())
  t.is(lives.length, 5, 'one of them moved, once')
  const moved = lives.at(-1)!
  t.true(moved.events.some(event => event.type === 'state' && event.state === 'fetching'))
  return { lives, moved }
}

test('a peer moves from a crowded stage to a starved one and goes on there', async t => {
  const { lives, moved } = await moving(t)
  const before = lives.find(peer => peer !== moved && peer.id === moved.id)!
  t.deepEqual([before.stage, moved.stage], [0, 1])
  t.deepEqual(before.written?.hosts, ['stage-0'])
  t.true(steps(moved)[0]!.step > steps(before).at(-1)!.step, 'it counts on')
  const hosts = lives.filter(({ stage }) => stage === 1)
  t.true((await distance(hosts)) < 1e-2, 'it took the parameters of its new stage')
})

test('a peer that moves takes the parameters of its new stage, even where peers do not average', async t => {
  await moving(t, { averaging: { algorithm: 'none' } })
})

for (const [kind, division] of Object.entries({ stage: { stages: 2 }, slice: { slices: 2 } })) {
  for (const part of [0, 1]) {
    test(`the last host of ${kind} ${part} hands it over when it leaves, and the next host begins with it`, async t => {
      // With blocks this small, the part with the embedding is more than twice as large as the other.
      const model = { layers: 1, width: 16, heads: 2, context: 16 }
      const specification = specificationWith({ ...division, model, batch: 2, steps: 1_000_000 })
      const swarm = new StagedSwarm(specification, ['keeper', 'last', 'next'])
      const { time } = swarm
      const until = async (isDone: () => boolean) => {
        while (!isDone()) await time.sleep(100)
      }
      const main = async () => {
        await null // the run of virtual time has begun
        const keeper = await time.busy(swarm.start('keeper', 1 - part, { quorum: 2 }))
        const last = await time.busy(swarm.start('last', part, { quorum: 2 }))
        await until(() => steps(last).length >= 3)
        last.stop()
        await last.ended
        const next = await time.busy(swarm.start('next', part, { introducer: 'keeper' }))
        await until(() => steps(next).length > 0)
        for (const peer of [keeper, next]) peer.kill()
        return { last, next }
      }
      const { last, next } = await time.run(main())
      t.is(consensusDistance([next.saved[0]!, last.saved.at(-1)!]), 0)
    })
  }
}

test('with a budget of tokens, a later stage has the learning rate of the first one', async t => {
  const changes = { stages: 2, steps: undefined, tokens: 40 * 64, heartbeat: { interval: 0.1, timeout: 2 } }
  const swarm = new StagedSwarm(specificationWith(changes), ['a', 'b'])
  const { time } = swarm
  const main = async () => {
    await null // the run of virtual time has begun
    const peers = []
    for (const [stage, id] of ['a', 'b'].entries()) peers.push(await time.busy(swarm.start(id, stage, { quorum: 2 })))
    await Promise.all(peers.map(({ ended }) => ended))
    return peers
  }
  const rates = (await time.run(main())).map(peer => steps(peer).at(-1)!.learningRate)
  t.deepEqual(rates, [0.01, 0.01])
})

test('a peer whose run has ended waits for no other stage', async t => {
  const swarm = new StagedSwarm(specificationWith({ stages: 2, steps: 10 }), ['a'])
  const { time } = swarm
  const main = async () => {
    await null // the run of virtual time has begun
    const peer = await time.busy(swarm.start('a', 0, { resumed: { step: 10, tokens: 640 } }))
    await Promise.race([peer.ended, time.sleep(600_000).then(() => t.fail('it still waits'))])
    return peer
  }
  t.is(steps(await time.run(main())).length, 0)
})
