import type { PeerTrainer } from '../../src/compute/trainer/trainer.ts'
import { messageOf } from '../../src/core/errors.ts'
import type { TelemetryEvent } from '../../src/core/events/telemetry.ts'
import { random } from '../../src/core/math/random.ts'
import type { Clock } from '../../src/core/time/clock.ts'
import { VirtualTime } from '../../src/core/time/virtual-time.ts'
import { UpdateStore } from '../../src/exchange/sparse/update-store.ts'
import { abortableClock } from '../../src/experiment/simulation/abortable-clock.ts'
import { deriveTransport } from '../../src/network/derived-transport.ts'
import { withReplaceableHandlers } from '../../src/network/replaceable-handlers.ts'
import { DisturbedLinks } from '../../src/network/simulation/disturbed-links.ts'
import { createLinks } from '../../src/network/simulation/links.ts'
import { type SimulatedNetwork, simulatedNetwork } from '../../src/network/simulation/simulated-network.ts'
import type { Transport } from '../../src/network/transport.ts'
import { externalSpecification } from '../../src/peer/external/external-specification.ts'
import { createPeer } from '../../src/peer/peer.ts'
import { announceDeparture } from '../../src/peer/sites/departure.ts'
import { parseSpecification } from '../../src/run/specification/parse.ts'
import { runId } from '../../src/run/specification/run-id.ts'
import type { RunSpecification } from '../../src/run/specification/schema.ts'
import { tapped } from '../support/tapped-transport.ts'
import { calmAt, type Fault, HEARTBEAT, LINGER, type Life, STAGGER, transferSeconds } from './life.ts'
import { type Checkpoint, Machine } from './machine.ts'
import type { Mark } from './marking-loop.ts'
import { ruin, tensorsOf } from './model.ts'
import { Secrecy } from './secrecy.ts'
import { boundOf } from './settings.ts'

/** Yields what is wrong with a life that was played. */
export type Check = (play: Play) => Iterable<string>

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

/** A real model, in place of the one that marks whose steps it holds. Such a run makes all its steps. */
export interface Workload {
  specification: RunSpecification
  /** Also gives the trainer the checkpoint from which it resumes. */
  open(process: {
    site: string
    clock: Clock
    time: VirtualTime
    dead: AbortSignal
    resumed: Checkpoint | undefined
    /** The time that this share of a step takes if it begins now. */
    stepMs(share?: number): number
  }): Promise<{ trainer: PeerTrainer; parameters: Float32Array; hosts?: readonly string[] | undefined }>
}

function specificationOf(life: Life): RunSpecification {
  const { algorithm, split, length, hasDeadline, checkpointEvery, ballast } = life
  // Under `fragments`, these are the defaults of a new run.
  const gossip = {
    every: life.every ?? 4,
    staleness: life.staleness,
    ...(algorithm === 'fragments' && { weight: 0.5, sliced: false }),
  }
  if (split)
    return parseSpecification(
      JSON.stringify({
        ...(split.kind === 'stage' ? { stages: split.count } : { model: { experts: split.count } }),
        data: { paths: ['unused.txt'] },
        steps: length,
        averaging: { algorithm, ...gossip },
        checkpoint: { every: checkpointEvery },
        heartbeat: { interval: HEARTBEAT, timeout: 20 },
      }),
    )
  const settings = {
    'averaging.algorithm': algorithm,
    ...(life.isMasked && { 'averaging.secure': true }),
    ...(algorithm !== 'all-reduce' &&
      Object.fromEntries(
        Object.entries(gossip).flatMap(([key, value]) => (value === undefined ? [] : [[`averaging.${key}`, value]])),
      )),
    ...(hasDeadline && { time: length }),
    'sites.pace': 'together',
    ...(life.sites.a!.examples && { 'sites.weights': 'examples' }),
    'evaluation.every': 20,
    'checkpoint.every': checkpointEvery,
    ...(!life.heartbeatGrows && { 'heartbeat.interval': HEARTBEAT, 'heartbeat.timeout': 20 }),
  }
  return externalSpecification({ tensors: tensorsOf(ballast) }, settings)
}

/** Plays a life with the product's peers in virtual time, and keeps what the checks need. */
export class Play {
  readonly life: Life
  readonly specification: RunSpecification
  readonly machines: Record<string, Machine>
  readonly events: Recorded[] = []
  readonly secrecy = new Secrecy()
  readonly marks: Mark[] = []
  /** What each site's loop holds. */
  readonly models: Record<string, Float32Array> = {}
  readonly checkpoints: Record<string, Checkpoint> = {}
  /** The models from which sites restarted, those that they held when a partition healed, gave up, and took instead. */
  readonly resumed: { site: string; at: number; model: Float32Array }[] = []
  readonly parted: Play['resumed'] = []
  readonly givenUp: Play['resumed'] = []
  readonly taken: Play['resumed'] = []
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
  readonly #links: DisturbedLinks
  readonly #workload: Workload | undefined
  readonly #listeners = new Set<() => void>()
  /** Faults that keep each site down. */
  readonly #down: Record<string, number> = {}
  readonly #finished = new Set<string>()

  constructor(life: Life, workload?: Workload) {
    this.#workload = workload
    const { sites, seed } = life
    this.life = life
    this.slowestStep = Math.max(...Object.values(sites).map(({ step }) => step))
    // A site that leaves while it is down or cut off tells nobody.
    const lingers = life.faults.some(({ kind }) => kind === 'leave')
    const recovery = Math.max(50, (life.heartbeatGrows ? 4 : 6) * this.slowestStep) + 10 * transferSeconds(life)
    this.orderAt = calmAt(life) + recovery + (lingers ? LINGER : 0) + (workload ? 10 : life.split ? 2 : 0) * life.length
    const links = {
      ...createLinks({ kind: 'uniform', latency: 10 }, Object.keys(sites), random(seed)),
      latency: (from: string, to: string) => (sites[from]!.latency ?? 5) + (sites[to]!.latency ?? 5),
      bandwidth: (id: string) => ({ up: 125 * (sites[id]!.up ?? 100), down: 125 * (sites[id]!.down ?? 100) }),
    }
    this.#links = new DisturbedLinks(this.#time, links)
    this.#network = simulatedNetwork({ time: this.#time, random: random(seed), links: this.#links })
    this.specification = workload?.specification ?? specificationOf(life)
    this.machines = Object.fromEntries(Object.keys(sites).map(id => [id, new Machine(this, id)]))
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
    await this.#time.run(this.#time.sleep(0).then(() => this.#supervise())).finally(() => {
      UpdateStore.prototype.add = add
    })
    return this
  }

  all<Type extends TelemetryEvent['type']>(type: Type, site?: string): Recorded<Type>[] {
    return this.events.filter(
      (event): event is Recorded<Type> => event.type === type && (site ?? event.by) === event.by,
    )
  }

  onGivenUp(site: string, model: Float32Array): void {
    const at = this.now
    this.givenUp.push({ site, at, model })
    if (!this.life.split) this.#at(at + 1, () => this.taken.push({ site, at, model: this.models[site]!.slice() }))
  }

  /** The sites that have not left for good. */
  get remaining(): string[] {
    return Object.keys(this.life.sites).filter(id => !this.gone.has(id))
  }

  get now(): number {
    return this.#time.now() / 1000
  }

  #dateAt(site: string): number {
    const { clockJump: jump } = this.life
    const isWrong = jump?.site === site && jump.at <= this.now && this.now < jump.to
    return this.#time.date() + (isWrong ? 1000 * jump.by : 0)
  }

  #at(seconds: number, task: () => void): void {
    this.#time.schedule(1000 * seconds, task)
  }

  /** Like a job scheduler, starts every site that should run and does not. */
  async #supervise(): Promise<void> {
    const open = (): string[] => this.remaining.filter(id => !this.#finished.has(id))
    for (; open().length > 0 && this.now < this.orderAt + ENDING; await this.#time.sleep(1000))
      for (const id of open()) if (!this.#down[id] && !this.running.has(id)) await this.#start(id)
  }

  #plan({ kind, sites: names, at, to }: Fault): void {
    const [network, sites] = [this.#network, [...names]]
    if (kind === 'partition') {
      this.#at(at, () => network.partition([sites, Object.keys(this.life.sites).filter(id => !sites.includes(id))]))
      this.#at(to, () => {
        for (const [site, model] of Object.entries(this.models))
          if (this.running.has(site)) this.parted.push({ site, at: to, model: model.slice() })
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
    if (kind === 'sleep') this.#at(at, () => this.#links.pause(id, 1000 * (to - at)))
    if (kind === 'empty' || kind === 'reload' || kind === 'nan') this.#at(at, () => this.machines[id]!.due.add(kind))
    if (kind === 'ruin') this.#at(at, () => ruin(this.models[id]!))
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
    const link = { clock: this.#time, run: runId(this.specification) }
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
      hasEnded: () => this.now >= this.orderAt,
      rollbacks: () => (this.rollback ? 1 : 0),
      isRemoved: peer => this.gone.get(peer) === 'remove',
      watch: listener => {
        const unwatch = (): void => void this.#listeners.delete(listener)
        this.#listeners.add(listener)
        dead.addEventListener('abort', unwatch)
        return unwatch
      },
    }
    const transport = deriveTransport(this.#network.transport(id), { orders })
    return withReplaceableHandlers(
      this.life.isMasked ? tapped(transport, sent => this.secrecy.onSent(id, sent)) : transport,
    )
  }

  async #openTrainer(site: string, clock: Clock, dead: AbortSignal, isOver: () => boolean) {
    if (!this.#workload) return { trainer: this.machines[site]!.openTrainer(clock, isOver), hosts: undefined }
    const [time, resumed] = [this.#time, this.checkpoints[site]]
    const stepMs = (share = 1): number => 1000 * share * this.life.sites[site]!.step + this.#links.pausedFor(site)
    const opened = await time.busy(this.#workload.open({ site, clock, time, dead, resumed, stepMs }))
    this.models[site] = opened.parameters
    return opened
  }

  async #start(site: string): Promise<void> {
    const { sites, faults, seed } = this.life
    const [specification, resumed, ids] = [this.specification, this.checkpoints[site], Object.keys(sites)]
    // Somebody has to answer an invitation.
    const introducer = resumed || site === ids[0] ? undefined : ids.find(id => this.running.has(id))
    if (!resumed && site !== ids[0] && !introducer) return
    const [death, stop] = [new AbortController(), new AbortController()]
    const clock = { ...abortableClock(this.#time, death.signal), date: () => this.#dateAt(site) }
    let isOver = false
    const record = (event: TelemetryEvent): void => {
      if (death.signal.aborted) return
      isOver ||=
        (event.type === 'progress' && event.done >= 1) || (event.type === 'step' && event.step === sites[site]!.makes)
      if (event.type !== 'exchange' || event.outcome !== 'ok' || event.staleness > boundOf(this.life))
        this.events.push({ ...event, by: site, at: this.now })
    }
    const machine = this.machines[site]!
    const { trainer, hosts } = await this.#openTrainer(site, clock, death.signal, () => isOver)
    if (resumed) {
      const hasMoved = !resumed.hosts.includes(trainer.layout.shards[0]!.name)
      if (!this.#workload) await trainer.restore(hasMoved ? { ...(await trainer.save()), step: resumed.step } : resumed)
      this.resumed.push({ site, at: this.now, model: resumed.parameters })
    }
    const transport = this.#transportOf(site, death.signal)
    await transport.start()
    const kill = (): void => {
      if (death.signal.aborted) return
      death.abort('killed')
      this.#network.kill(site)
      this.running.delete(site)
    }
    const ports = { transport, trainer, clock, telemetry: { record }, ...machine.openDisk(death.signal) }
    const quorum = this.now > 0 ? 1 : ids.length - faults.filter(({ kind }) => kind === 'late').length
    const peer = createPeer(
      { ...ports, random: random(`${seed} ${site} ${this.now}`) },
      {
        specification,
        resumed,
        introducer,
        quorum,
        hosts,
        name: site,
        linger: LINGER,
        moves: sites[site]!.moves ? () => true : undefined,
      },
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
        movesTo => {
          if (movesTo !== undefined) machine.part = movesTo
          else if (!stop.signal.aborted && !death.signal.aborted) this.#finished.add(site)
        },
        error => death.signal.aborted || this.failures.push({ site, at: this.now, message: messageOf(error) }),
      )
      .then(() => this.#at(this.now + 0.1, kill)) // its last messages are under way
  }
}
