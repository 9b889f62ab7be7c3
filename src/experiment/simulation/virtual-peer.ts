import type { ShardTrainers } from '../../compute/trainer/shard-trainers.ts'
import type { PooledTrainer, TrainerPool } from '../../compute/trainer/trainer-pool.ts'
import { MurmurError } from '../../core/errors.ts'
import type { TelemetryEvent } from '../../core/events/telemetry.ts'
import type { Random } from '../../core/math/random.ts'
import { SecretRandom } from '../../core/math/secret-random.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import { isExpert, trainedShards } from '../../core/model/shard-layout.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { VirtualTime } from '../../core/time/virtual-time.ts'
import type { AveragerFactory } from '../../exchange/averager.ts'
import { withReplaceableHandlers } from '../../network/replaceable-handlers.ts'
import type { SimulatedNetwork } from '../../network/simulation/simulated-network.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import { createPeer } from '../../peer/peer.ts'
import { fittedState } from '../../peer/starting/setup/first-state.ts'
import type { CheckpointStore } from '../../run/checkpoint/checkpoint-store.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { Disguise } from '../attacks/disguise.ts'
import { abortableClock, outlived } from './abortable-clock.ts'
import type { PeerSample } from './sample-swarm.ts'
import { timedGraph } from './timed-graph.ts'

/** The milliseconds for which a peer waits for the others after it last saw one join. */
const GATHERING_MS = 60_000

export interface VirtualPeerComponents {
  time: VirtualTime
  network: SimulatedNetwork
  pool: TrainerPool
  /** The trainers of stages or slices, if the model is split. */
  parts?: ShardTrainers | undefined
  random: Random
}

export interface VirtualPeerInit {
  id: PeerId
  specification: RunSpecification
  averager?: AveragerFactory | undefined
  partition: number
  /** The index of the expert that the peer hosts, if the model has some. */
  expert: number
  /** The index of the stage or slice that the peer hosts at first, if the model is split. */
  part: number
  /** The names of the experts that the peer trains at first, if it holds all. @default all */
  trains?: readonly string[] | undefined
  /** The peer's region. Peers of one region have fast links to each other. */
  region: string
  /** The number of peers that start together. */
  quorum: number
  /**
   * Returns a function that draws each step's milliseconds in one life of the peer. Every restart begins a new life.
   */
  steps(life: number): () => number
  /** Returns the position on the learning rate's schedule, in steps. @default the peer's own steps */
  position?: () => number
  /** The wrappers that make the peer attack the others. @default it is honest */
  disguise?: Disguise | undefined
  /** Whether checkpoints are stored, so that the next life resumes from the last. */
  keepsCheckpoints: boolean
  /** Where the peer stores its best model. @default it stores none */
  kept?: CheckpointStore['kept']
  /** Whether the peer stands for a page in a browser. @default false */
  isVolunteer?: boolean | undefined
  onEvent(event: TelemetryEvent): void
  /** Called when the peer ends by itself: its steps are done, or it failed. */
  onEnd(error: unknown): void
}

type OpenedTrainer = Pick<PooledTrainer, 'trainer' | 'parameters'> & Partial<Pick<PooledTrainer, 'trains'>>

type SavedState = Parameters<CheckpointStore['write']>[0] & Pick<ParameterLayout, 'tensors'>

/**
 * One peer of a simulation through all its restarts: the same `createPeer` as on a real mesh, on a virtual network and clock. Its
 * gradients are real and its steps take virtual time.
 */
export class VirtualPeer {
  readonly id: PeerId
  /** Called when the peer begins to write a checkpoint. */
  beforeCheckpoint: (() => void) | undefined
  /** Whether writing a checkpoint fails. */
  isDiskFull = false
  /** The milliseconds by which the peer's date is wrong. */
  clockOffset = 0
  /** The parameters with which the peer ended by itself. */
  last: PeerSample | undefined
  /** The parameters that the final mean replaced, if the peer took one. */
  beforeFinalMean: PeerSample | undefined
  /** The hash of the model with which the peer ended. */
  model: string | undefined
  /** The peer's parameters at the last two validations. A final mean is validated before and after. */
  #validated: PeerSample[] = []
  readonly #c: VirtualPeerComponents
  readonly #init: VirtualPeerInit
  #trainer: OpenedTrainer | undefined
  #part: number
  #checkpoint: SavedState | undefined
  /** Present from the end of a step until the next begins. It has what waits for that, as `settled` does. */
  #betweenSteps: (() => void)[] | undefined
  #lives = 0
  #death = new AbortController()
  readonly #discarded = new AbortController()

  constructor(components: VirtualPeerComponents, init: VirtualPeerInit) {
    this.id = init.id
    this.#c = components
    this.#init = init
    this.#part = init.part
  }

  /** Whether the peer trains on its own text, unlike the host of a later stage or slice. */
  get hasText(): boolean {
    return !this.#c.parts || this.#part === 0
  }

  get isUp(): boolean {
    return this.#trainer !== undefined
  }

  /** The peer's current parameters; undefined while it is down. */
  get sample(): PeerSample | undefined {
    if (!this.#trainer) return undefined
    const { parameters, trains } = this.#trainer
    return { parameters, expert: this.#init.expert, part: this.#part, trains: trains?.() }
  }

  /**
   * Returns a copy of the parameters with which the peer begins a step: its present one, or else its next. So an
   * averaging round that is due has taken place. Undefined if the peer is down by then.
   */
  settled(): Promise<PeerSample | undefined> {
    return new Promise(resolve => {
      const copy = (): void => resolve(this.#copy())
      if (this.#betweenSteps) this.#betweenSteps.push(copy)
      else copy()
    })
  }

  #copy(): PeerSample | undefined {
    const { sample } = this
    return sample && { ...sample, parameters: sample.parameters.slice() }
  }

  #settle(): void {
    for (const copy of this.#betweenSteps ?? []) copy()
    this.#betweenSteps = undefined
  }

  /**
   * Starts the peer, from its last checkpoint if there is one.
   * @param introducer if given, the peer forgets its checkpoint, and joins as a new one that this peer has invited
   */
  async start(introducer?: PeerId): Promise<void> {
    if (introducer !== undefined) this.#checkpoint = undefined
    const transport = withReplaceableHandlers(this.#c.network.transport(this.id))
    this.#death = new AbortController()
    await transport.start()
    await this.#live(transport, introducer)
  }

  /** Begins one life, which lasts until the peer ends, is killed, or moves to another stage or slice. */
  async #live(transport: Transport, introducer?: PeerId): Promise<void> {
    const { time, pool, random, parts } = this.#c
    const { id, specification, region, quorum, disguise } = this.#init
    const { signal: dead } = this.#death
    const life = this.#lives++
    const clock = { ...abortableClock(time, dead), date: () => time.date() + this.clockOffset }
    const trains = this.#init.trains && (this.#checkpoint?.hosts.filter(isExpert) ?? this.#init.trains)
    const opened = await this.#open({ life, clock, trains }, dead)
    const { trainer } = opened
    if (this.#checkpoint) await trainer.restore(parts ? await fittedState(this.#checkpoint, trainer) : this.#checkpoint)
    this.#trainer = opened
    let joinedAt = time.now()
    const peer = createPeer(
      {
        transport: disguise?.transport(transport) ?? transport,
        trainer: disguise?.trainer(trainer) ?? trainer,
        checkpoints: {
          write: state => this.#store({ ...state, tensors: trainer.layout.tensors }),
          kept: this.#init.kept,
        },
        clock,
        random: random.fork(id).fork(life),
        onStatus(_, { state }) {
          if (state === 'joining') joinedAt = time.now()
        },
        telemetry: {
          record: event => {
            if (!dead.aborted) this.#onEvent(event)
          },
        },
      },
      {
        specification,
        averager: this.#init.averager,
        region,
        isVolunteer: this.#init.isVolunteer,
        resumed: this.#checkpoint,
        introducer,
        quorum: life === 0 ? quorum : 1,
        // An experiment goes on without peers that its churn or its network keeps away.
        currentQuorum: () => (life === 0 && time.now() - joinedAt < GATHERING_MS ? quorum : 1),
        hosts: trains && trainedShards(pool.layout, trains),
        moves: parts && (() => true),
      },
    )
    peer.run(this.#discarded.signal).then(
      part => {
        if (part === undefined) return this.#end(dead, undefined)
        this.#part = part
        time.busy(this.#live(transport)).catch(error => this.#end(dead, error))
      },
      error => this.#end(dead, error),
    )
  }

  #onEvent(event: TelemetryEvent): void {
    // The hosts of a split model work on several steps at once, so they are never between two.
    if (event.type === 'step' && !this.#c.parts) this.#betweenSteps ??= []
    if (event.type === 'state') this.#settle()
    const copy = event.type === 'evaluation' && this.#copy()
    if (copy) this.#validated = [...this.#validated.slice(-1), copy]
    if (event.type === 'final-mean') this.beforeFinalMean = this.#validated.at(-2)
    if (event.type === 'result') this.model = event.model
    this.#init.onEvent(event)
  }

  /** Opens the peer's trainer, whose steps take virtual time. */
  async #open(
    { life, clock, trains }: { life: number; clock: Clock; trains: readonly string[] | undefined },
    dead: AbortSignal,
  ): Promise<OpenedTrainer> {
    const { time, pool, parts, random } = this.#c
    const { id, partition, expert, position, disguise } = this.#init
    const stepTime = this.#init.steps(life)
    const role = { partition, stream: life === 0 ? id : `${id} ${life}`, clock, position }
    if (!parts) {
      return await pool.trainer({
        ...role,
        expert,
        trains,
        secret: repeatable(random.fork('secret').fork(id).fork(life)),
        adapt: (graph, gradients) => {
          const timed = timedGraph(disguise?.graph(graph, gradients) ?? graph, time, stepTime, dead)
          return {
            ...timed,
            lossAndGradients: (batch, init) => {
              this.#settle()
              return timed.lossAndGradients(batch, init)
            },
          }
        },
      })
    }
    return await parts.trainer({
      ...role,
      part: this.#part,
      compute: async (task, share) => {
        const result = await outlived(time.busy(task()), dead)
        if (share > 0) await outlived(time.sleep(share * stepTime()), dead)
        return result
      },
    })
  }

  /** Ends the peer at once, as SIGKILL would. */
  kill(): void {
    this.#death.abort()
    this.beforeCheckpoint = undefined
    this.#trainer = undefined
    this.#settle()
    this.#c.network.kill(this.id)
  }

  /**
   * Kills the peer for good, and ends the waits of all its lives. Node holds a signal of `AbortSignal.any` until it
   * fires, and with it a killed peer that listens to it, and that peer's data.
   */
  discard(): void {
    this.kill()
    this.#discarded.abort()
  }

  #end(dead: AbortSignal, error: unknown): void {
    if (dead.aborted) return
    this.last = this.sample
    this.#settle()
    this.#trainer = undefined
    this.#init.onEnd(error)
  }

  async #store(state: SavedState): Promise<{ path: string; bytes: number }> {
    const path = `${this.id}-${state.step}`
    const { signal: dead } = this.#death
    this.beforeCheckpoint?.()
    if (dead.aborted) return await new Promise(() => {}) // the peer died in mid-checkpoint
    if (this.isDiskFull) throw new MurmurError({ code: 'STORAGE_FAILED', message: `Could not write ${path}: full` })
    if (!this.#init.keepsCheckpoints) return { path, bytes: 0 }
    this.#checkpoint = {
      ...state,
      parameters: state.parameters.slice(),
      optimizer: Object.fromEntries(
        Object.entries(state.optimizer).map(([name, vector]) => [name, { ...vector, values: vector.values.slice() }]),
      ),
    }
    return { path, bytes: 4 * state.parameters.length }
  }
}

/** Returns a source of secret random numbers that draws from a seeded stream, so that a simulation is repeatable. */
export function repeatable(stream: Random): SecretRandom {
  return new SecretRandom(words => {
    for (let i = 0; i < words.length; i++) words[i] = stream.integer(2 ** 32)
  })
}
