import type { ExecutionContext } from 'ava'
import type { ExpertData } from '../../src/compute/data/open-data.ts'
import { buildTrainer } from '../../src/compute/trainer/build-trainer.ts'
import type { Trainer } from '../../src/compute/trainer/trainer.ts'
import type { TelemetryEvent } from '../../src/core/events/telemetry.ts'
import { random } from '../../src/core/math/random.ts'
import { type MemoryNetwork, memoryNetwork } from '../../src/network/memory.ts'
import { createPeer, type Peer, type PeerInit } from '../../src/peer/peer.ts'
import type { CheckpointStore } from '../../src/run/checkpoint/checkpoint-store.ts'
import { trainerConfig } from '../../src/run/model/trainer-settings.ts'
import { parseSpecification } from '../../src/run/specification/parse.ts'
import type { RunSpecification } from '../../src/run/specification/schema.ts'
import { awakeClock } from './awake-clock.ts'

/** A run of a tiny model, so small that a step takes a millisecond. */
export function tinySpecification(text: string, changes: object = {}): RunSpecification {
  return parseSpecification(
    JSON.stringify({
      name: 'tiny',
      model: { layers: 1, width: 16, heads: 2, context: 16 },
      data: { paths: [text], partitions: 3 },
      batch: 4,
      steps: 150,
      optimizer: { kind: 'adamw', learningRate: 0.01 },
      schedule: { kind: 'constant', warmup: 5 },
      shards: 2,
      averaging: { every: 5 },
      // Patient: one thread does everything here, and may be slow at it.
      heartbeat: { interval: 0.1, timeout: 10 },
      evaluation: { every: 1000, batches: 2 },
      checkpoint: { every: 1000 },
      ...changes,
    }),
  )
}

interface Written {
  step: number
  tokens: number
  hosts?: readonly string[]
}

export interface PeerUnderTest {
  id: string
  trainer: Trainer
  events: TelemetryEvent[]
  written: Written[]
  ended: ReturnType<Peer['run']>
  /** Asks it to leave, as Ctrl-C does. */
  stop(): void
  /** Resolves with the first event, past or to come, that the test accepts. Rejects when the peer ended without it. */
  event<K extends TelemetryEvent['type']>(
    type: K,
    accepts?: (event: Extract<TelemetryEvent, { type: K }>) => boolean,
  ): Promise<Extract<TelemetryEvent, { type: K }>>
  all<K extends TelemetryEvent['type']>(type: K): Extract<TelemetryEvent, { type: K }>[]
  states(): string[]
}

export interface AddPeerInit extends Omit<PeerInit, 'specification' | 'hosts'> {
  /** Chooses the shards that it hosts. @default all */
  hosts?: (trainer: Trainer) => readonly string[]
  /** The peers that it dials before it starts. */
  dials?: readonly string[]
  partition?: number
  /** Where the model has some. */
  experts?: ExpertData
  write?: CheckpointStore['write']
  /** Puts something else in the trainer's place. */
  wrap?: (trainer: Trainer) => Trainer
  specification?: RunSpecification
  /** Names the parameters that it begins with. @default the run's seed, so that all begin with the same */
  seed?: number
}

/** Several peers with trainers of their own, in one thread on one memory network. */
export class SwarmInProcess {
  readonly network: MemoryNetwork = memoryNetwork()
  /** How much faster than real time the peers' clock runs. Raise it where a test only waits for a deadline. */
  speed = 1
  readonly #t: ExecutionContext
  readonly #specification: RunSpecification
  readonly #clock = awakeClock(() => this.speed)

  constructor(t: ExecutionContext, specification: RunSpecification) {
    this.#t = t
    this.#specification = specification
  }

  async add(id: string, init: AddPeerInit = {}): Promise<PeerUnderTest> {
    const {
      dials = [],
      partition = 0,
      experts,
      wrap = trainer => trainer,
      specification = this.#specification,
      seed = specification.seed,
      hosts,
      ...peerInit
    } = init
    const role = { specification: { ...specification, seed }, partition, stream: id, experts }
    const trainer = wrap(await buildTrainer(trainerConfig(role, { compute: { threads: 1 } })))
    const transport = this.network.transport(id)
    await transport.start()
    const stop = new AbortController()
    const events: TelemetryEvent[] = []
    const written: Written[] = []
    const listeners = new Set<() => void>()
    const write: CheckpointStore['write'] =
      init.write ??
      (async ({ step, tokens, hosts: named }) => {
        written.push({ step, tokens, ...(hosts && { hosts: named }) })
        return { path: `${id}-${step}`, bytes: 1 }
      })
    const peer = createPeer(
      {
        transport,
        trainer,
        checkpoints: { write },
        clock: this.#clock,
        random: random(id),
        telemetry: {
          record(event) {
            events.push(event)
            for (const listener of listeners) listener()
          },
        },
      },
      // One thread runs all peers, which takes longer than the time for leaving.
      { specification, hosts: hosts?.(trainer), lastExchange: 60, ...peerInit },
    )
    for (const other of dials) await transport.dial(`/memory/${other}`, stop.signal)
    const ended = peer.run(stop.signal)
    ended.catch(() => {}) // looked at by the test
    this.#t.teardown(async () => {
      stop.abort()
      await ended.catch(() => {})
      await transport.stop()
      await trainer.close()
    })
    const all = <K extends TelemetryEvent['type']>(type: K) =>
      events.filter((event): event is Extract<TelemetryEvent, { type: K }> => event.type === type)
    return {
      id,
      trainer,
      events,
      written,
      ended,
      stop: () => stop.abort(),
      all,
      states: () => all('state').map(({ state }) => state),
      event: (type, accepts = () => true) =>
        new Promise((resolve, reject) => {
          const look = () => {
            const found = all(type).find(accepts)
            if (!found) return
            listeners.delete(look)
            resolve(found)
          }
          listeners.add(look)
          look()
          ended
            .catch(() => {})
            .then(() => reject(new Error(`${id} ended without the ${type}: ${JSON.stringify(events.slice(-5))}`)))
        }),
    }
  }
}
