import { MurmurError, messageOf } from '../../src/core/errors.ts'
import { sharedFloats } from '../../src/core/parameters.ts'
import { random } from '../../src/core/random.ts'
import type { TelemetryEvent } from '../../src/core/telemetry.ts'
import { VirtualTime } from '../../src/core/virtual-time.ts'
import { UpdateStore } from '../../src/exchange/sparse/update-store.ts'
import { abortableClock } from '../../src/experiment/simulation/abortable-clock.ts'
import { deriveTransport } from '../../src/network/derived-transport.ts'
import { withReplaceableHandlers } from '../../src/network/replaceable-handlers.ts'
import { createLinks } from '../../src/network/simulation/links.ts'
import { type SimulatedNetwork, simulatedNetwork } from '../../src/network/simulation/simulated-network.ts'
import type { Transport } from '../../src/network/transport.ts'
import type { CheckpointStore } from '../../src/peer/checkpoint/checkpoint-store.ts'
import { ExternalHost } from '../../src/peer/external/external-host.ts'
import { externalSpecification } from '../../src/peer/external/external-specification.ts'
import { matchTensors } from '../../src/peer/external/match-tensors.ts'
import { MemoryNeed } from '../../src/peer/external/memory-need.ts'
import { layoutOfList, tensorListSchema } from '../../src/peer/external/tensor-list.ts'
import { createPeer } from '../../src/peer/peer.ts'
import { runId } from '../../src/peer/specification/run-id.ts'
import type { RunSpecification } from '../../src/peer/specification/schema.ts'
import { announceDeparture } from '../../src/peer/steering/departure.ts'
import { calmAt, type Fault, LINGER, type Life, STAGGER } from './life.ts'
import { type Mark, markingLoop, startingModel, TENSORS } from './marking-loop.ts'

type Checkpoint = Parameters<CheckpointStore['write']>[0]

export type Recorded<Type = string> = Extract<TelemetryEvent, { type: Type }> & { by: string; at: number }

/** Seconds in which all must have ended after the organizer's order. */
const ENDING = 300

/** For each site: about five of its updates. */
const SMALL_STORE_BYTES = 3000

interface Process {
  transport: Transport
  stop(): void
  kill(): void
  rollBack: ReturnType<typeof createPeer>['rollBack']
}

/** Plays a life with the product's peers in virtual time, and keeps what the checks need. */
export class Play {
  readonly life: Life
  readonly events: Recorded[] = []
  readonly marks: Mark[] = []
  /** What each site's loop holds. */
  readonly models: Record<string, Float32Array> = {}
  readonly checkpoints: Record<string, Checkpoint> = {}
  /** The models from which sites restarted, and those that they gave up. */
  readonly resumed: { site: string; at: number; model: Float32Array }[] = []
  readonly givenUp: Play['resumed'] = []
  readonly failures: { site: string; at: number; message: string }[] = []
  readonly running = new Map<string, Process>()
  readonly gone = new Map<string, Fault['kind']>()
  /** Once it is ordered: the model to go back to, and the sites that have kept it. */
  rollback: { kept: Checkpoint; at: number; sites: string } | undefined
  readonly slowestStep: number
  /** When the organizer ends the run. */
  readonly orderAt: number
  readonly #time = new VirtualTime()
  readonly #network: SimulatedNetwork
  readonly #specification: RunSpecification
  readonly #listeners = new Set<() => void>()
  /** Faults that keep each site down. */
  readonly #down: Record<string, number> = {}
  readonly #finished = new Set<string>()
  readonly #reloading = new Set<string>()
  readonly #poisoned = new Set<string>()

  constructor(life: Life) {
    const { sites, algorithm, seed } = life
    this.life = life
    this.slowestStep = Math.max(...Object.values(sites).map(({ step }) => step))
    // A site that leaves while it is down or cut off tells nobody.
    const lingers = life.faults.some(({ kind }) => kind === 'leave')
    // A site that returns to a secure run waits for the next round.
    const recovery = Math.max(50, algorithm === 'secure' ? 15 * this.slowestStep : 0)
    this.orderAt = calmAt(life) + recovery + (lingers ? LINGER : 0)
    const links = {
      ...createLinks({ kind: 'uniform', latency: 10 }, Object.keys(sites), random(seed)),
      bandwidth: (id: string) => ({ up: 125 * (sites[id]!.up ?? 100), down: 125 * (sites[id]!.down ?? 100) }),
    }
    this.#network = simulatedNetwork({ time: this.#time, random: random(seed), links })
    const settings = {
      'averaging.algorithm': algorithm === 'secure' ? 'local-sgd' : algorithm,
      ...(algorithm === 'secure' && { 'averaging.secure': true }),
      ...(algorithm !== 'all-reduce' && { 'averaging.every': algorithm === 'secure' ? 10 : 4 }),
      ...(life.hasDeadline && { time: life.length }),
      'sites.pace': 'together',
      'checkpoint.every': life.checkpointEvery,
      'heartbeat.interval': 5,
      'heartbeat.timeout': 20,
    }
    this.#specification = externalSpecification({ tensors: TENSORS }, settings)
  }

  async run(): Promise<this> {
    for (const fault of this.life.faults) this.#plan(fault)
    this.#at(this.orderAt, () => this.#announceOrder())
    const { add } = UpdateStore.prototype
    const mostBytes = SMALL_STORE_BYTES * Object.keys(this.life.sites).length
    if (this.life.hasSmallStore)
      UpdateStore.prototype.add = function (update) {
        add.call(Object.assign(this, { mostBytes }), update)
      }
    await this.#time.run(this.#supervise()).finally(() => {
      UpdateStore.prototype.add = add
    })
    return this
  }

  all<Type extends TelemetryEvent['type']>(type: Type, site?: string): Recorded<Type>[] {
    return this.events.filter(
      (event): event is Recorded<Type> => event.type === type && (site ?? event.by) === event.by,
    )
  }

  get #now(): number {
    return this.#time.now() / 1000
  }

  #at(seconds: number, task: () => void): void {
    this.#time.schedule(1000 * seconds, task)
  }

  /** Like a job scheduler, starts every site that should run and does not. */
  async #supervise(): Promise<void> {
    const open = (): string[] =>
      Object.keys(this.life.sites).filter(id => !this.#finished.has(id) && !this.gone.has(id))
    for (; open().length > 0 && this.#now < this.orderAt + ENDING; await this.#time.sleep(1000))
      for (const id of open()) if (!this.#down[id] && !this.running.has(id)) await this.#start(id)
  }

  #plan({ kind, sites: names, at, to }: Fault): void {
    const [network, sites] = [this.#network, [...names]]
    if (kind === 'partition') {
      this.#at(at, () => network.partition([sites, Object.keys(this.life.sites).filter(id => !sites.includes(id))]))
      this.#at(to, () => {
        network.heal()
        this.#redial()
      })
    } else if (kind === 'cut' && sites.length === 2) {
      this.#at(at, () => network.cut(sites[0]!, sites[1]!))
      this.#at(to, () => {
        network.mend(sites[0]!, sites[1]!)
        this.#redial()
      })
    } else if (kind === 'rollback')
      this.#at(at / 2, () => {
        const kept = this.checkpoints[sites[0]!]
        if (kept?.progress?.modelVersion)
          this.#at(at, () => {
            this.rollback = { kept, at, sites: names }
            for (const id of sites) this.#rollBack(id)
          })
      })
    else for (const [i, id] of sites.entries()) this.#planAt(id, { kind, at, to: to + i * STAGGER })
  }

  /** Real peers keep dialling the members in their run directory. The simulated network knows only those of one process. */
  #redial(): void {
    for (const { transport } of this.running.values())
      for (const id of this.running.keys())
        if (id !== transport.id) transport.dial(`/simulated/${id}`, new AbortController().signal).catch(() => {})
  }

  #planAt(id: string, { kind, at, to }: Omit<Fault, 'sites'>): void {
    const hold = (by: number): void => {
      this.#down[id] = (this.#down[id] ?? 0) + by
    }
    if (kind === 'firewall') this.#network.firewall(id)
    if (kind === 'reload') this.#at(at, () => this.#reloading.add(id))
    if (kind === 'nan') this.#at(at, () => this.#poisoned.add(id))
    if (kind === 'leave' || kind === 'remove') this.#at(at, () => void this.#depart(id, kind))
    if (kind === 'late') hold(1)
    else if (kind === 'kill' || kind === 'stop')
      this.#at(at, () => {
        hold(1)
        this.running.get(id)?.[kind]()
      })
    else return
    this.#at(to, () => hold(-1))
  }

  async #depart(id: string, kind: Fault['kind']): Promise<void> {
    const process = this.running.get(id)
    this.gone.set(id, kind)
    const link = { clock: this.#time, run: runId(this.#specification) }
    if (process && kind === 'leave') await announceDeparture({ ...link, ...process }, new AbortController().signal)
    this.#announceOrder()
    process?.stop()
  }

  #rollBack(id: string): void {
    if (!this.rollback?.sites.includes(id)) return
    const { kept } = this.rollback
    void this.running.get(id)?.rollBack({ ...kept, version: kept.progress!.modelVersion! }, 1)
  }

  #announceOrder(): void {
    for (const listener of this.#listeners) listener()
  }

  #transportOf(id: string, dead: AbortSignal): Transport {
    const orders: Transport['orders'] = {
      hasEnded: () => this.#now >= this.orderAt,
      rollbacks: () => (this.rollback ? 1 : 0),
      isRemoved: peer => this.gone.get(peer) === 'remove',
      watch: listener => {
        const unwatch = (): void => void this.#listeners.delete(listener)
        this.#listeners.add(listener)
        dead.addEventListener('abort', unwatch)
        return unwatch
      },
    }
    return withReplaceableHandlers(deriveTransport(this.#network.transport(id), { orders }))
  }

  #storeOf(site: string, dead: AbortSignal): CheckpointStore {
    const isFull = ({ kind, sites, at, to }: Fault): boolean =>
      kind === 'full-disk' && sites.includes(site) && at <= this.#now && this.#now < Math.min(to, this.orderAt)
    return {
      write: async state => {
        if (dead.aborted || this.life.faults.some(isFull))
          throw new MurmurError({ code: 'STORAGE_FAILED', message: 'The disk is full', details: { cause: 'ENOSPC' } })
        this.checkpoints[site] = structuredClone({ ...state, parameters: state.parameters.slice() })
        return { path: site, bytes: 0 }
      },
      writeAside: async ({ parameters }, path) => {
        this.givenUp.push({ site, at: this.#now, model: parameters.slice() })
        return { path }
      },
    }
  }

  async #start(site: string): Promise<void> {
    const { sites, length, hasDeadline, faults, seed } = this.life
    const [specification, resumed, ids] = [this.#specification, this.checkpoints[site], Object.keys(sites)]
    // Somebody has to answer an invitation.
    const introducer = resumed || site === ids[0] ? undefined : ids.find(id => this.running.has(id))
    if (!resumed && site !== ids[0] && !introducer) return
    const [death, stop] = [new AbortController(), new AbortController()]
    const clock = abortableClock(this.#time, death.signal)
    const values = startingModel()
    let isOver = false
    const record = (event: TelemetryEvent): void => {
      if (death.signal.aborted) return
      isOver ||=
        (event.type === 'progress' && event.done >= 1) || (event.type === 'step' && event.step === sites[site]!.makes)
      if (event.type !== 'exchange' || event.outcome !== 'ok') this.events.push({ ...event, by: site, at: this.#now })
    }
    const seconds = sites[site]!.step
    const loop = markingLoop({
      ...{ site, clock, values, seconds, marks: this.marks, isOver: () => isOver },
      sustainedSeconds: Math.max(seconds, hasDeadline ? 0 : this.slowestStep / 2),
      validates: sites[site]!.validates,
      meetsNaN: () => this.#poisoned.delete(site),
      reloads: () => this.#reloading.delete(site),
      stepsPerMark: Math.ceil(hasDeadline ? (4 * this.slowestStep) / seconds : 4),
      steps: hasDeadline ? undefined : (sites[site]!.plans ?? length) || undefined,
    })
    const layout = layoutOfList(tensorListSchema.parse({ tensors: TENSORS }), specification)
    const need = new MemoryNeed({ record() {} }, { specification, layout, free: { memory: 1e12, disk: 1e12 } })
    const trainer = new ExternalHost(
      { trainer: loop, clock, need, scratch: sharedFloats, averagesGradients: this.life.algorithm === 'all-reduce' },
      { layout, spans: matchTensors(layout, loop) },
    )
    this.models[site] = values
    if (resumed) {
      await trainer.restore(resumed)
      this.resumed.push({ site, at: this.#now, model: resumed.parameters })
    }
    const transport = this.#transportOf(site, death.signal)
    await transport.start()
    const kill = (): void => {
      if (death.signal.aborted) return
      death.abort('killed')
      this.#network.kill(site)
      this.running.delete(site)
    }
    const ports = { transport, trainer, clock, telemetry: { record }, checkpoints: this.#storeOf(site, death.signal) }
    const quorum = this.#now > 0 ? 1 : ids.length - faults.filter(({ kind }) => kind === 'late').length
    const peer = createPeer(
      { ...ports, random: random(`${seed} ${site} ${this.#now}`) },
      { specification, resumed, introducer, quorum, name: site, linger: LINGER },
    )
    this.running.set(site, {
      transport,
      kill,
      rollBack: (...order) => peer.rollBack(...order),
      stop: () => stop.abort('stopped'),
    })
    this.#rollBack(site)
    void peer
      .run(stop.signal)
      .then(
        () => stop.signal.aborted || death.signal.aborted || this.#finished.add(site),
        error => death.signal.aborted || this.failures.push({ site, at: this.#now, message: messageOf(error) }),
      )
      .then(() => this.#at(this.#now + 0.1, kill)) // its last messages are under way
  }
}
