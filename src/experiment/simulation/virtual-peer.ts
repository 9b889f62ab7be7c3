import type { PartTrainers } from '../../compute/trainer/part-trainers.ts'
import type { PooledTrainer, TrainerPool } from '../../compute/trainer/trainer-pool.ts'
import type { Clock } from '../../core/clock.ts'
import { MurmurError } from '../../core/errors.ts'
import { isExpert, trainedShards } from '../../core/expert-layout.ts'
import type { ParameterLayout } from '../../core/layout.ts'
import type { Random } from '../../core/random.ts'
import { SecretRandom } from '../../core/secret-random.ts'
import type { TelemetryEvent } from '../../core/telemetry.ts'
import type { VirtualTime } from '../../core/virtual-time.ts'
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

export interface VirtualPeerComponents {
  time: VirtualTime
  network: SimulatedNetwork
  pool: TrainerPool
  /** Where the model is cut into stages or slices. */
  parts?: PartTrainers | undefined
  random: Random
}

export interface VirtualPeerInit {
  id: PeerId
  specification: RunSpecification
  averager?: AveragerFactory | undefined
  partition: number
  /** Index of the expert that it hosts, if the model has some. */
  expert: number
  /** Index of the stage or slice that it hosts at first, if the model is cut. */
  part: number
  /** Names of the experts that it trains at first, if it holds all. @default all */
  trains?: readonly string[] | undefined
  /** Peers of one region have fast links to each other. */
  region: string
  /** Peers that start together. */
  quorum: number
  /** Draws the milliseconds of the steps of the peer's n-th life, one after the other. */
  steps(life: number): () => number
  /** Position on the learning rate's schedule, in steps. @default the peer's own steps */
  position?: () => number
  /** Of a peer that attacks the others. @default it is honest */
  disguise?: Disguise | undefined
  /** Keeps checkpoints, from which the next life resumes. */
  keepsCheckpoints: boolean
  /** @default it keeps no best model */
  kept?: CheckpointStore['kept']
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
  /** Called when it begins to write a checkpoint. */
  beforeCheckpoint: (() => void) | undefined
  /** Checkpoints cannot be written. */
  isDiskFull = false
  /** Milliseconds by which its date is wrong. */
  clockOffset = 0
  /** The parameters with which it ended by itself. */
  last: PeerSample | undefined
  /** The parameters that the final mean replaced, if the peer took one. */
  beforeFinalMean: PeerSample | undefined
  /** The hash of the model with which it ended. */
  model: string | undefined
  /** Its parameters at the last two validations. A final mean is validated before and after. */
  #validated: PeerSample[] = []
  readonly #c: VirtualPeerComponents
  readonly #init: VirtualPeerInit
  #trainer: OpenedTrainer | undefined
  #part: number
  #checkpoint: SavedState | undefined
  #lives = 0
  #death = new AbortController()

  constructor(components: VirtualPeerComponents, init: VirtualPeerInit) {
    this.id = init.id
    this.#c = components
    this.#init = init
    this.#part = init.part
  }

  /** Whether its steps are on its own text, and not on that of others. */
  get hasText(): boolean {
    return !this.#c.parts || this.#part === 0
  }

  get isUp(): boolean {
    return this.#trainer !== undefined
  }

  /** Its parameters as they are now; undefined while it is down. */
  get sample(): PeerSample | undefined {
    if (!this.#trainer) return undefined
    const { parameters, trains } = this.#trainer
    return { parameters, expert: this.#init.expert, part: this.#part, trains: trains?.() }
  }

  /**
   * Starts the peer, from its last checkpoint if there is one.
   * @param introducer invites a new peer, which takes this one's place
   */
  async start(introducer?: PeerId): Promise<void> {
    if (introducer !== undefined) this.#checkpoint = undefined
    const transport = withReplaceableHandlers(this.#c.network.transport(this.id))
    this.#death = new AbortController()
    await transport.start()
    await this.#live(transport, introducer)
  }

  /** One life lasts until the peer is killed, or moves to another part of the model. */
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
    const peer = createPeer(
      {
        transport: disguise?.transport(transport) ?? transport,
        trainer: disguise?.trainer(trainer) ?? trainer,
        checkpoints: {
          write: state => this.#keep({ ...state, tensors: trainer.layout.tensors }),
          kept: this.#init.kept,
        },
        clock,
        random: random.fork(id).fork(life),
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
        resumed: this.#checkpoint,
        introducer,
        quorum: life === 0 ? quorum : 1,
        hosts: trains && trainedShards(pool.layout, trains),
        moves: parts && (() => true),
      },
    )
    peer.run(new AbortController().signal).then(
      part => {
        if (part === undefined) return this.#end(dead, undefined)
        this.#part = part
        time.busy(this.#live(transport)).catch(error => this.#end(dead, error))
      },
      error => this.#end(dead, error),
    )
  }

  #onEvent(event: TelemetryEvent): void {
    const sample = event.type === 'evaluation' && this.sample
    if (sample) this.#validated = [...this.#validated.slice(-1), { ...sample, parameters: sample.parameters.slice() }]
    if (event.type === 'final-mean') this.beforeFinalMean = this.#validated.at(-2)
    if (event.type === 'result') this.model = event.model
    this.#init.onEvent(event)
  }

  /** Its trainer, whose steps take virtual time. */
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
        adapt: (graph, gradients) => timedGraph(disguise?.graph(graph, gradients) ?? graph, time, stepTime, dead),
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

  /** Ends it at once, as SIGKILL would. */
  kill(): void {
    this.#death.abort()
    this.beforeCheckpoint = undefined
    this.#trainer = undefined
    this.#c.network.kill(this.id)
  }

  #end(dead: AbortSignal, error: unknown): void {
    if (dead.aborted) return
    this.last = this.sample
    this.#trainer = undefined
    this.#init.onEnd(error)
  }

  async #keep(state: SavedState): Promise<{ path: string; bytes: number }> {
    const path = `${this.id}-${state.step}`
    const { signal: dead } = this.#death
    this.beforeCheckpoint?.()
    if (dead.aborted) return await new Promise(() => {}) // it died with half a checkpoint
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

/** What a simulation draws must be the same each time. */
export function repeatable(stream: Random): SecretRandom {
  return new SecretRandom(words => {
    for (let i = 0; i < words.length; i++) words[i] = stream.integer(2 ** 32)
  })
}
