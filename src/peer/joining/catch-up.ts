import type { PeerTrainer } from '../../compute/trainer/trainer.ts'
import type { Clock } from '../../core/clock.ts'
import { withDeadline } from '../../core/deadline.ts'
import { isErrorCode } from '../../core/errors.ts'
import { isExpert } from '../../core/expert-layout.ts'
import type { ParameterLayout } from '../../core/layout.ts'
import { copyLong, type LongVector, release } from '../../core/long-vector.ts'
import { lowerMedian } from '../../core/median.ts'
import { scratchOf, sharedFloats } from '../../core/parameters.ts'
import { partOf } from '../../core/part-layout.ts'
import { type Telemetry, warn } from '../../core/telemetry.ts'
import type { SharedModel } from '../../exchange/averager.ts'
import type { Membership } from '../../network/membership/membership.ts'
import { isEstablished } from '../../network/membership/status.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import { adoptModel, restoreModel, saveModel } from '../checkpoint/model-state.ts'
import type { SavedProgress } from '../progress/saved-progress.ts'
import type { TokenCounts } from '../progress/swarm-tokens.ts'
import type { RunSpecification } from '../specification/schema.ts'
import type { Pace } from '../specification/sites.ts'
import type { ExpertHosting } from './expert-hosting.ts'
import { LARGEST_EXPERT, oversizedExperts } from './expert-size.ts'
import { fetchCheckedState } from './fetch-checked-state.ts'
import { fetchProgress } from './fetch-progress.ts'
import type { FetchedState } from './fetch-state.ts'
import { transferTimeout } from './state-protocol.ts'

export interface CatchUpComponents {
  transport: Transport
  trainer: PeerTrainer
  clock: Clock
  telemetry: Telemetry
  /** Started. */
  membership: Membership
  /** Live peers that have the swarm's parameters. */
  established(): readonly PeerId[]
  /** The whole vector; its `shards` are those that this peer hosts. */
  layout: ParameterLayout
  run: string
  /** Undefined for a model without experts. */
  experts?: ExpertHosting | undefined
  shared?: SharedModel | undefined
  /** @default steps say how far a peer is */
  course?: Course | undefined
  /** Whether a joiner needs to know the other sites before it trains. @default only with a `course` */
  awaitsHeartbeat?: boolean
}

/** Where sites compare shares of the run, because their steps differ. */
export interface Course {
  readonly pace: Pace
  /** Waits until the others' progress is known. */
  hear(signal: AbortSignal): Promise<void>
  isStale(): boolean
  /** Moves ahead to where the others are. @returns the step to go on from */
  skip(): number
}

export interface CatchUpInit {
  specification: RunSpecification
  /** The peer that invited this one. */
  introducer?: PeerId
  /** What an earlier session finished, and the shards that it hosted. */
  resumed?: { step: number; hosts?: readonly string[]; progress?: SavedProgress | undefined }
}

/** What the swarm had done when this peer took its parameters. */
interface SwarmProgress {
  /** Local steps of the most advanced source, or this peer's own if they are more. */
  step: number
  /** Tokens that each peer had trained on. */
  counts: TokenCounts
}

/** Milliseconds in which a joiner finds a peer that sends the parameters, beside the time that they take. */
const FIND_MS = 120_000

/** Members that send beside the first, and the length from which a model is worth their copies. */
const MIRRORS = { most: 3, values: 2 ** 20 }

/** A peer that continues gets the swarm's parameters when it is this many exchange periods behind. */
const RESUME_LAG_PERIODS = 5

/** Parameters are clearly worse than others with so many times their loss. */
const CLEARLY = 1.05

/** Local steps between exchanges where peers find their period themselves. */
const USUAL_PERIOD = 20

/**
 * Gives a peer the swarm's parameters before it trains, if it is new or was away for long: it would pull its partners back to
 * where it stands.
 * @returns what the swarm had done; undefined if this peer goes on from its own parameters
 * @throws MurmurError `STATE_UNAVAILABLE` if it was invited and nobody sends them; the signal's reason
 */
export async function catchUp(
  components: CatchUpComponents,
  init: CatchUpInit,
  signal: AbortSignal,
): Promise<SwarmProgress | undefined> {
  const latecomer = new Latecomer(components, init)
  const { introducer, resumed } = init
  return introducer && !resumed ? await latecomer.begin(introducer, signal) : await latecomer.adoptIfBehind(signal)
}

class Latecomer {
  readonly #c: CatchUpComponents
  readonly #init: CatchUpInit
  /** Local steps that it has finished. */
  readonly #step: number
  /** Names of the shards that it hosts. */
  readonly #hosts: readonly string[]
  /** Those of them that an earlier session did not host: its values of them are not the swarm's. */
  readonly #added: readonly string[]

  constructor(components: CatchUpComponents, init: CatchUpInit) {
    this.#c = components
    this.#init = init
    this.#hosts = components.layout.shards.map(({ name }) => name)
    const { step = 0, hosts: before = this.#hosts } = init.resumed ?? {}
    this.#step = step
    this.#added = this.#hosts.filter(name => !before.includes(name))
  }

  /** Without experts, stages and slices, the introducer has all that is needed. */
  async begin(introducer: PeerId, signal: AbortSignal): Promise<SwarmProgress | undefined> {
    const scattered = this.#hosts.filter(name => isExpert(name) || partOf(name) !== undefined)
    // A short loop could otherwise end before the first heartbeat arrives, and wait for nobody.
    const needsOthers = this.#c.course !== undefined || this.#c.awaitsHeartbeat
    if (scattered.length > 0 || needsOthers) await this.#awaitHosts(scattered, signal)
    if (this.#lacksHost()) return await this.#takePartOver(signal)
    return await this.adopt([introducer], signal)
  }

  /** Whether no other peer hosts this one's stage or slice. */
  #lacksHost(): boolean {
    const [name] = this.#hosts
    return partOf(name!) !== undefined && this.#c.membership.hosts(name!).length === 0
  }

  /** Takes the copy that its last host handed to another peer. In a new run there is none, and the initial parameters are right. */
  async #takePartOver(signal: AbortSignal): Promise<SwarmProgress | undefined> {
    const { membership, telemetry } = this.#c
    if (!this.#init.specification.round && membership.peers().every(({ step }) => step === 0)) return undefined
    try {
      return await this.adopt([], signal)
    } catch (error) {
      if (!isErrorCode(error, 'STATE_UNAVAILABLE')) throw error
      const message = `No live peer has ${this.#hosts[0]}, so it is reinitialized: its last host may still have a checkpoint`
      warn(telemetry, 'part-lost', new Error(message))
      return undefined
    }
  }

  /** @param first the peers to ask before all others */
  async adopt(first: readonly PeerId[], signal: AbortSignal): Promise<SwarmProgress> {
    const { trainer, layout, course, shared } = this.#c
    const parameters = trainer.paged ? scratchOf(trainer, layout.length) : sharedFloats(layout.length)
    try {
      if (trainer.paged && this.#isUntrained) await copyLong(parameters, trainer.paged)
      const fetched = await (trainer.paged
        ? this.#fetch(parameters, { first, alone: [] }, signal)
        : this.#fetchHosted(parameters as Float32Array<SharedArrayBuffer>, first, signal))
      const step = course?.skip() ?? Math.max(fetched.step, this.#step)
      await adoptModel(trainer, parameters, step)
      await shared?.reset(fetched.version, parameters)
      return { step, counts: fetched.counts }
    } finally {
      release(parameters)
    }
  }

  /** It then has the pretrained or initial weights, as the swarm may still have. */
  get #isUntrained(): boolean {
    return this.#step === 0
  }

  /** @param alone shards that no other peer hosts */
  async #fetch(
    into: LongVector,
    { first, alone }: { first: readonly PeerId[]; alone: readonly string[] },
    signal: AbortSignal,
  ): Promise<FetchedState> {
    const { trainer, clock, telemetry, membership, layout: whole, established, shared } = this.#c
    const detail = alone.length > 0 ? `all but ${alone.join(', ')}, which no other peer hosts` : undefined
    telemetry.record({ type: 'state', state: 'fetching', ...(detail && { detail }) })
    const layout = { ...whole, shards: whole.shards.filter(({ name }) => !alone.includes(name)) }
    const candidates = (): PeerId[] => [...new Set([...first, ...established()])]
    // Under gossip, no two members have the same values once they train.
    const areAlike = shared !== undefined || membership.peers().every(({ step }) => step === 0)
    const components = {
      ...this.#c,
      layout,
      candidates,
      mirrors: areAlike && layout.length >= MIRRORS.values ? candidates().slice(1, 1 + MIRRORS.most) : [],
      optional: isExpert,
      holdsValues: this.#isUntrained,
      scratch: trainer.scratch?.bind(trainer),
      onProgress: fetchProgress(clock, (detail, fraction) =>
        telemetry.record({ type: 'state', state: 'fetching', detail, fraction }),
      ),
      others: () => membership.peers().filter(isEstablished),
      hasDistinctData: this.#c.course !== undefined,
      measure: (values: LongVector) => this.#measure(values, signal),
    }
    return await withDeadline(
      clock,
      FIND_MS + transferTimeout(layout.length),
      'fetching the parameters',
      signal,
      deadline => fetchCheckedState(components, into, deadline),
    )
  }

  /** For the built-in trainer, which may host experts. */
  async #fetchHosted(
    parameters: Float32Array<SharedArrayBuffer>,
    first: readonly PeerId[],
    signal: AbortSignal,
  ): Promise<FetchedState> {
    const { trainer, telemetry, membership, layout: whole, experts } = this.#c
    const alone = experts?.unshared() ?? []
    // Shards that are not hosted, or not by others, stay as they are.
    const keepsSome = alone.length > 0 || whole.shards.length < trainer.layout.shards.length
    if (keepsSome || this.#isUntrained) await trainer.snapshot(0, parameters, signal)
    const restore = await this.#saveExperts(parameters, signal)
    const fetched = await this.#fetch(parameters, { first, alone }, signal)
    for (const name of fetched.missing) {
      restore(name)
      const message = `${membership.hosts(name).join(', ')} claims to host ${name}, but did not send it`
      warn(telemetry, 'expert-not-served', new Error(message))
    }
    const unknown = [...alone, ...fetched.missing].filter(name => !this.#init.resumed || this.#added.includes(name))
    await experts?.begin(unknown, fetched.step === 0, parameters, signal)
    // No witness contradicts the only host of an expert.
    for (const { name } of oversizedExperts(whole, parameters)) {
      restore(name)
      const message = `This peer keeps its own ${name}: the values that it received are over ${LARGEST_EXPERT} times as large as the trunk's`
      warn(telemetry, 'expert-refused', new Error(message))
    }
    return fetched
  }

  /** Takes the swarm's parameters, unless those of this peer's last session are clearly better. */
  async #adoptBetter(peers: readonly PeerId[], signal: AbortSignal): Promise<SwarmProgress | undefined> {
    const { trainer, telemetry } = this.#c
    const before = await this.#loss(signal)
    const own = before === undefined ? undefined : await saveModel(trainer)
    const swarm = await this.adopt(peers, signal)
    const after = await this.#loss(signal)
    const isWorse = before !== undefined && after !== undefined && after > CLEARLY * before
    if (isWorse) await restoreModel(trainer, own!)
    release(own?.parameters)
    if (!isWorse) return swarm
    const losses = `the loss on local data is ${after.toFixed(2)} with the swarm's and ${before.toFixed(2)} with its own`
    warn(
      telemetry,
      'catch-up-refused',
      new Error(`This peer keeps its own parameters instead of adopting the swarm's: ${losses}`),
    )
    return undefined
  }

  /** The loss of some parameters on this peer's own data; undefined if it has none, or computes a part of the model alone. */
  async #measure(parameters: LongVector, signal: AbortSignal): Promise<number | undefined> {
    await adoptModel(this.#c.trainer, parameters, this.#step)
    return await this.#loss(signal)
  }

  /** The same for the parameters that the trainer has. */
  async #loss(signal: AbortSignal): Promise<number | undefined> {
    const { trainer } = this.#c
    if (!trainer.evaluate || trainer.stage || trainer.slice || trainer.description.dataShare === 0) return undefined
    const { loss } = await trainer.evaluate(signal)
    return Number.isFinite(loss) ? loss : Infinity
  }

  /**
   * Copies this peer's own experts, which `#measure` overwrites in the trainer.
   * @returns what puts one of them back into `parameters`
   */
  async #saveExperts(parameters: Float32Array, signal: AbortSignal): Promise<(expert: string) => void> {
    const { trainer, layout } = this.#c
    const saved = new Map<string, { values: Float32Array; offset: number }>()
    for (const { name, offset, length } of layout.shards.filter(({ name }) => isExpert(name))) {
      const values = sharedFloats(length)
      await trainer.snapshot(offset, values, signal)
      saved.set(name, { values, offset })
    }
    return expert => {
      const { values, offset } = saved.get(expert)!
      parameters.set(values, offset)
    }
  }

  async adoptIfBehind(signal: AbortSignal): Promise<SwarmProgress | undefined> {
    await this.#awaitHosts(this.#added, signal)
    if (this.#added.length > 0 && this.#lacksHost()) return await this.#takePartOver(signal)
    const { shared } = this.#c
    const peers = shared ? await shared.catchUp(this.#step, signal) : this.#peersToFollow()
    if (shared && peers.length === 0) return await this.#skipAhead()
    if (peers.length === 0) return undefined
    const { resumed } = this.#init
    const keepsOwn = resumed !== undefined && !resumed.progress?.isLeftOut && this.#added.length === 0
    try {
      // A site's own parameters fit its own data best, so that loss cannot choose: witnesses do.
      return keepsOwn && !this.#c.course && !shared
        ? await this.#adoptBetter(peers, signal)
        : await this.adopt(peers, signal)
    } catch (error) {
      const isTooSlow = keepsOwn && isErrorCode(error, 'TIMED_OUT')
      if (!isTooSlow && !isErrorCode(error, 'STATE_UNAVAILABLE')) throw error
      warn(this.#c.telemetry, 'catch-up-failed', error) // what this peer has is the best there is
      return undefined
    }
  }

  /** Updates have brought the parameters up to date, but not the step. */
  async #skipAhead(): Promise<SwarmProgress | undefined> {
    const { trainer, course, membership } = this.#c
    const ahead = this.#peersToFollow()
    if (ahead.length === 0) return undefined
    const step = course?.skip() ?? lowerMedian(ahead.map(peer => membership.get(peer)!.step))
    if (trainer.paged) trainer.paged.step = Math.max(step, this.#step)
    else if (step > this.#step) await trainer.restore({ ...(await trainer.save()), step })
    return { step, counts: {} }
  }

  /** Waits as long as a live peer may be silent if this one knows who is there, and else for two heartbeats. */
  async #awaitHosts(shards: readonly string[], signal: AbortSignal): Promise<void> {
    const { introducer, specification } = this.#init
    const { interval, timeout } = specification.heartbeat
    const heard = new AbortController()
    const look = () => {
      if (this.#hasHeard(shards)) heard.abort()
    }
    const unwatch = this.#c.membership.watch(look)
    look()
    const over = AbortSignal.any([signal, heard.signal])
    await this.#c.clock.sleep(1000 * (introducer ? timeout : 2 * interval), over).catch(() => signal.throwIfAborted())
    unwatch()
    await this.#c.course?.hear(signal)
  }

  /** Whether the inviting peer, or else any, has sent its status, and so have hosts of these shards. */
  #hasHeard(shards: readonly string[]): boolean {
    const { membership } = this.#c
    const { introducer } = this.#init
    const someone = introducer ? membership.get(introducer) !== undefined : membership.peers().length > 0
    return someone && shards.every(name => membership.hosts(name).length > 0)
  }

  /**
   * Peers that are further ahead with one of this peer's shards than tolerated, if most are, and those that host one that is new to it. One
   * peer may claim any number of steps.
   */
  #peersToFollow(): PeerId[] {
    const { membership, course, established } = this.#c
    if (this.#init.resumed?.progress?.isLeftOut) return [...established()]
    if (course && this.#init.resumed) return course.isStale() ? [...established()] : []
    const tolerated = this.#toleratedLag()
    const peers = membership.peers().filter(({ shards }) => this.#hosts.some(name => shards.includes(name)))
    const isAhead = (step: number) => step - this.#step > tolerated
    const isBehind = isAhead(lowerMedian(peers.map(({ step }) => step)))
    const ahead = isBehind ? peers.filter(({ step }) => isAhead(step)).map(({ peer }) => peer) : []
    // An expert without a host may have a copy at any peer.
    const sources = this.#added.flatMap(name => {
      const hosts = membership.hosts(name)
      return hosts.length > 0 ? hosts : this.#c.established()
    })
    return [...new Set([...ahead, ...sources])]
  }

  /** Local steps. */
  #toleratedLag(): number {
    if (!this.#init.resumed) return 0
    const { averaging } = this.#init.specification
    const every = averaging.algorithm === 'none' ? 1 : averaging.every
    return RESUME_LAG_PERIODS * (every === 'auto' ? USUAL_PERIOD : every)
  }
}
