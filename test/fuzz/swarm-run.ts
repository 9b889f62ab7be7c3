import type { Trainer } from '../../src/compute/trainer/trainer.ts'
import type { TelemetryEvent } from '../../src/core/events/telemetry.ts'
import { type Random, random } from '../../src/core/math/random.ts'
import { expertName, trainedShards } from '../../src/core/model/shard-layout.ts'
import { VirtualTime } from '../../src/core/time/virtual-time.ts'
import { allFinite } from '../../src/core/vectors/vector.ts'
import { deriveTransport } from '../../src/network/derived-transport.ts'
import { createLinks } from '../../src/network/simulation/links.ts'
import { type SimulatedNetwork, simulatedNetwork } from '../../src/network/simulation/simulated-network.ts'
import type { PeerId, Transport } from '../../src/network/transport.ts'
import { NEGLIGIBLE } from '../../src/peer/common-model/group-wait.ts'
import { createPeer } from '../../src/peer/peer.ts'
import { takePartition } from '../../src/peer/starting/joining/take-partition.ts'
import { inMemory, type ModelState } from '../../src/run/checkpoint/model-state.ts'
import { recordedSchema } from '../../src/run/records/event-schema.ts'
import { runFeatures } from '../../src/run/specification/run-features.ts'
import { runId } from '../../src/run/specification/run-id.ts'
import type { Corpus } from './corpus.ts'
import { askAsJoiner, serveJoiners } from './joiner.ts'
import { Mutator } from './mutator.ts'
import { openTrainers, type SceneTrainers } from './scene-trainers.ts'
import type { Scene } from './scenes.ts'
import { lying, Stranger } from './strangers.ts'

/** The third joins when the others train; the last one leaves at half time, and lies under attack. */
const PEERS = ['a', 'b', 'c', 'd']
const [JOINER, LEAVER] = [2, 3]
const STRANGERS = Array.from({ length: 8 }, (_, i) => `stranger-${i}`)

/** Virtual seconds after which a run counts as hung. */
const MOST_SECONDS = 900
/** Virtual seconds after which the liar leaves a run with masks. */
const LIAR_SECONDS = 300
/** Virtual seconds after the last peer's end in which every stream must end. */
const LONGEST_STREAM = 60

export interface RunInit {
  seed: string
  /** Keeps what the peers say to each other. */
  record?: Corpus
  /** @default none */
  attack?: Attack
}

interface Attack {
  corpus: Corpus
  /** Messages after which the strangers fall silent. */
  messages: number
}

/**
 * Four peers join, train, finish and leave in virtual time. Under attack they must do the same as without: reach the last step with finite
 * parameters, record only valid events, average again once the attackers are gone, and leave no stream open.
 * @returns number of messages that attackers have changed
 * @throws Error that says what went wrong
 */
export async function runSwarm(scene: Scene, init: RunInit): Promise<number> {
  const trainers = await openTrainers(scene)
  try {
    return await new SwarmRun(scene, trainers, init).run()
  } finally {
    await trainers.close()
  }
}

interface Member {
  id: PeerId
  trainer: Trainer
  /** At the end. */
  parameters?: Float32Array
  events: TelemetryEvent[]
  ended: Promise<unknown>
}

class SwarmRun {
  readonly #time = new VirtualTime()
  readonly #random: Random
  readonly #network: SimulatedNetwork
  readonly #scene: Scene
  readonly #peers: readonly string[]
  readonly #trainers: SceneTrainers
  readonly #init: RunInit
  readonly #members: Member[] = []
  readonly #halfTime = new AbortController()
  readonly #over = new AbortController()
  /** Exchanges of honest peers that succeeded after the attackers had left. */
  #exchanges = 0
  /** Messages that attackers have changed. */
  #changed = 0
  /** Streams that honest peers answer at the moment. */
  readonly #answering: string[] = []
  /** Peers that took parameters which are not finite for the best model. */
  readonly #keptDamaged = new Set<PeerId>()

  constructor(scene: Scene, trainers: SceneTrainers, init: RunInit) {
    this.#scene = scene
    this.#peers = [...PEERS, ...(scene.more ?? [])]
    this.#trainers = trainers
    this.#init = init
    this.#random = random(init.seed)
    const links = createLinks(
      { kind: 'uniform', latency: 1 },
      [...this.#peers, ...STRANGERS],
      this.#random.fork('links'),
    )
    this.#network = simulatedNetwork({ time: this.#time, random: this.#random.fork('network'), links })
  }

  async run(): Promise<number> {
    await this.#time.run(this.#main())
    for (const member of this.#members.filter(({ id }) => id !== PEERS[LEAVER])) this.#check(member)
    const { averaging } = this.#scene.specification
    if (averaging.algorithm !== 'none' && this.#exchanges === 0) throw new Error('No exchange succeeded afterwards')
    if (this.#answering.length > 0) throw new Error(`Streams are still open: ${this.#answering.join(' ')}`)
    return this.#changed
  }

  async #main(): Promise<void> {
    await null // the run of virtual time has begun
    for (const index of this.#peers.keys()) if (index !== JOINER) await this.#start(index)
    const attack = this.#attack()
    await this.#reached(5)
    await this.#start(JOINER)
    await this.#reached(this.#scene.specification.steps! / 2)
    this.#halfTime.abort()
    await this.#soon(Promise.all(this.#members.map(({ ended }) => ended)), 'the end of the run')
    // A stage has micro-batches on their way until its trainer is closed, as a peer's process does at its end.
    for (const member of this.#members)
      member.parameters = (await this.#time.busy(member.trainer.save())).parameters.slice()
    await this.#time.busy(this.#trainers.close())
    this.#over.abort()
    await attack
    await this.#time.sleep(LONGEST_STREAM * 1000)
  }

  async #start(index: number): Promise<void> {
    const id = this.#peers[index]!
    const { specification, form, parts } = this.#scene
    const trainer = await this.#time.busy(this.#trainers.trainer(index % PEERS.length, this.#time))
    const transport = this.#transportOf(index)
    await transport.start()
    const components = { transport, clock: this.#time }
    await this.#time.busy(serveJoiners(components, specification, this.#trainers.router))
    const introducer = index === JOINER ? PEERS[0] : undefined
    if (introducer) await askAsJoiner(components, introducer, specification, this.#over.signal)
    const events: TelemetryEvent[] = []
    const telemetry = { record: (event: TelemetryEvent) => this.#record(id, events, event) }
    const partitions = {
      run: runId(specification),
      count: PEERS.length,
      fixed: introducer ? undefined : index % PEERS.length,
    }
    takePartition({ ...components, telemetry }, partitions, this.#over.signal).catch(error => {
      if (!this.#over.signal.aborted) throw error
    })
    const peer = createPeer(
      {
        ...components,
        trainer,
        storePart: async () => {},
        checkpoints: {
          write: async ({ step }) => ({ path: `${id}-${step}`, bytes: 1 }),
          kept: { writeBest: state => this.#keepBest(id, state), read: async () => undefined },
        },
        random: this.#random.fork(id),
        telemetry,
      },
      {
        specification,
        introducer,
        linger: 30,
        quorum: index === JOINER ? 1 : this.#peers.length - 1,
        hosts: form === 'mixture' ? trainedShards(trainer.layout, [expertName(parts![index]!)]) : undefined,
      },
    )
    const signal = index === LEAVER ? this.#halfTime.signal : new AbortController().signal
    this.#members.push({ id, trainer, events, ended: peer.run(signal) })
  }

  async #keepBest(id: PeerId, { parameters }: ModelState): Promise<void> {
    if (!allFinite(await inMemory(parameters))) this.#keptDamaged.add(id)
  }

  #record(id: PeerId, events: TelemetryEvent[], event: TelemetryEvent): void {
    events.push(event)
    const isHonest = id !== PEERS[LEAVER]
    if (isHonest && this.#halfTime.signal.aborted && event.type === 'exchange' && event.outcome === 'ok')
      this.#exchanges++
  }

  #transportOf(index: number): Transport {
    const { record, attack } = this.#init
    const transport = this.#network.transport(this.#peers[index]!)
    if (record) return record.record(transport)
    if (attack && index === LEAVER) return lying(transport, this.#attacker('liar', attack))
    return watchStreams(transport, this.#answering)
  }

  /** Strangers talk to the honest peers until half time, and answer one that wants to join. */
  async #attack(): Promise<void> {
    const { attack } = this.#init
    if (!attack) return
    const { signal } = this.#halfTime
    const isOver = () => signal.aborted || this.#changed >= attack.messages
    const victims = PEERS.slice(0, LEAVER)
    const strangers = STRANGERS.map(id => {
      const transport = this.#network.transport(id)
      const components = { transport, corpus: attack.corpus, clock: this.#time, ...this.#attacker(id, attack) }
      return new Stranger(components).run(victims, isOver).then(() => transport.stop())
    })
    const transport = this.#network.transport('visitor')
    await transport.start()
    for (let i = 0; !isOver(); i++) {
      const stranger = STRANGERS[i % STRANGERS.length]!
      await askAsJoiner({ transport, clock: this.#time }, stranger, this.#scene.specification, signal)
    }
    await Promise.all([transport.stop(), ...strangers])
  }

  #attacker(id: string, { corpus }: Attack) {
    const own = this.#random.fork(id)
    const mutator = new Mutator(own.fork('mutations'), corpus.pieces())
    return { random: own, mutator, onChanged: () => this.#changed++ }
  }

  async #reached(step: number): Promise<void> {
    // The first peer may never take that step: a liar can put it out of the rounds, and a majority can make it skip ahead.
    // A member can make masked sums fail for as long as it lies, so there its time is limited, and the others must then finish.
    const isMasked = runFeatures(this.#scene.specification).secure
    const reached = () =>
      (isMasked && this.#init.attack && this.#time.now() > LIAR_SECONDS * 1000) ||
      this.#members[0]!.events.some(event => event.type === 'step' && event.step >= step) ||
      this.#members.some(({ events }) => events.some(event => event.type === 'state' && event.state === 'lingering'))
    await this.#soon(
      (async () => {
        while (!reached()) await this.#time.sleep(50)
      })(),
      `step ${step}`,
    )
  }

  async #soon(task: Promise<unknown>, what: string): Promise<void> {
    const hung = this.#time.sleep(MOST_SECONDS * 1000).then(() => {
      const last = this.#members.map(({ id, events }) => `${id}: ${JSON.stringify(events.slice(-3))}`)
      throw new Error(
        `Waits after ${this.#changed} messages for ${what} since ${MOST_SECONDS} virtual seconds; ${last.join('; ')}`,
      )
    })
    await Promise.race([task, hung])
  }

  #check({ id, parameters, events }: Member): void {
    // A peer whose joining lasts as long as the run takes over the last step, and takes none itself.
    const last = events.findLast(event => event.type === 'checkpoint')?.step ?? 0
    const { steps = 0, averaging } = this.#scene.specification
    // A liar can put one honest peer out of the rounds, and in a secure run that one must not train on alone.
    // It warns of that, unless it loses only a negligible share of its steps.
    const wasPutOut =
      events.some(event => event.type === 'warning' && event.reason === 'secure-group-ended') ||
      ('secure' in averaging && averaging.secure && last >= (1 - NEGLIGIBLE) * steps)
    if (last < steps && !(wasPutOut && this.#init.attack)) throw new Error(`${id} ended at step ${last} of ${steps}`)
    if (!allFinite(parameters!)) throw new Error(`The parameters of ${id} are not finite`)
    if (this.#keptDamaged.has(id)) throw new Error(`The best model of ${id} is not finite`)
    for (const event of events) requireRecordable(id, event)
  }
}

/** @throws Error unless a reader of the log would take the event */
export function requireRecordable(id: PeerId, event: TelemetryEvent): void {
  const { error } = recordedSchema.safeParse(JSON.parse(JSON.stringify({ ...event, time: 0, by: id })))
  if (error) throw new Error(`${id} recorded ${JSON.stringify(event)}: ${error.message}`)
}

/** Lists in `answering` the streams that a transport answers at the moment. */
export function watchStreams(transport: Transport, answering: string[]): Transport {
  return deriveTransport(transport, {
    handle: (protocol, handler) =>
      transport.handle(protocol, async (channel, signal) => {
        const stream = `${protocol} of ${channel.peer} at ${transport.id}`
        answering.push(stream)
        await handler(channel, signal).finally(() => answering.splice(answering.indexOf(stream), 1))
      }),
  })
}
