import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import { keyDocumentation, seconds } from '../../core/settings/setting.ts'
import { Semaphore } from '../../core/time/semaphore.ts'
import type { GradientReducer, SumName, SumOutcome } from '../../core/vectors/parameters.ts'
import { addScaled, copyVector, inSlices, roughSumOfSquares } from '../../core/vectors/vector.ts'
import { requireFinite, requirePlausible } from '../aggregation/plausible.ts'
import {
  type Averager,
  type AveragerComponents,
  type Barriers,
  type ExchangeOutcome,
  type OuterOptimizer,
  type SavedOuterState,
  zeroCounters,
} from '../averager.ts'
import type { PeerGroup } from '../rounds/peer-group.ts'
import { Rounds } from '../rounds/rounds.ts'
import { SUM_ATTEMPTS } from '../rounds/sum-names.ts'
import { HostedValues } from './hosted-values.ts'
import { sameShards } from './same-shards.ts'

/** The setting `timeout` of every synchronous algorithm. */
export const barrierTimeout = () =>
  seconds().default(120).register(keyDocumentation, {
    description: 'Longest wait in a round while no values travel. A site that still computes gets `--linger` first.',
    unit: 'seconds',
  })

interface SynchronousInit {
  /** Local steps between two barriers. */
  every: number
  /** Seconds for which a barrier waits, at most. */
  timeout: number
}

/**
 * Returned by `mix` and `reduce` when some members brought parameters to the averaging round and others a gradient. The
 * result is dropped.
 */
export const OUT_OF_STEP = Symbol('out of step')

/**
 * The number of averaging rounds with unusable values after which a peer warns. One may be a member's passing fault.
 */
const DISCARDED_ROUNDS = 3

/** What a synchronous algorithm makes of the parameters at a barrier. */
export interface Mixing {
  /** Takes note of the parameters with which training begins. */
  begin?(values: Float32Array): void
  /**
   * Changes `values`, this peer's parameters, into what they are to become. May be called again, in a later averaging
   * round but with the same values, if something failed meanwhile: the algorithm's own state changes in `commit` alone.
   */
  mix(group: PeerGroup, values: Float32Array): Promise<unknown>
  /** Called once the result of the last `mix` has been applied. */
  commit?(): void
  /** Changes the gradient of a step into the swarm's, at every step. May resolve with the result of `actionFor`. */
  reduce?(group: PeerGroup, gradient: Float32Array, name?: SumName): Promise<unknown>
  /** Called when the step uses the result of the last `reduce`. */
  commitGradient?(): void
  /** The algorithm's state between averaging rounds, which goes into checkpoints. */
  outer?: Omit<OuterOptimizer, 'hold'> & { readonly state: SavedOuterState }
}

/** Allocates a vector as long as all of this peer's parameters. */
export type Allocate = () => Float32Array<SharedArrayBuffer>

/** Receives this site's share of a weighted mean, for the run's report. */
export type OnWeight = (weight: number) => void

/** An averager that holds training up after every `every` steps until all peers have averaged. */
export function synchronousAverager(
  components: AveragerComponents,
  init: SynchronousInit,
  createMixing: (allocate: Allocate, onWeight: OnWeight) => Mixing,
): Averager {
  return new SynchronousAverager(components, init, createMixing)
}

/** Runs a `Mixing` in an averaging round at each barrier, and at every step if it reduces gradients. */
class SynchronousAverager implements Averager {
  readonly hosts: readonly string[]
  readonly counters = zeroCounters()
  readonly barriers: Barriers
  readonly reduceGradient?: GradientReducer
  readonly outer?: OuterOptimizer
  weight: number | undefined
  readonly #self: string
  readonly #telemetry: Telemetry
  readonly #hosted: HostedValues
  readonly #rounds: Rounds
  readonly #mixing: Mixing
  readonly #own: Float32Array<SharedArrayBuffer>
  readonly #values: Float32Array<SharedArrayBuffer>
  /** Allows one averaging round at a time, since they share this peer's buffers. */
  readonly #turns = new Semaphore(1)
  /**
   * Whether the last barrier found other members between barriers, as when one joined late or restarted. The first to
   * reach a barrier then try again after each step, until all meet.
   */
  #isPostponed = false
  /** The step from which barriers are counted. */
  #origin = 0
  #discarded = 0

  constructor(
    components: AveragerComponents,
    { every, timeout }: SynchronousInit,
    createMixing: (allocate: Allocate, onWeight: OnWeight) => Mixing,
  ) {
    this.hosts = components.shards.map(shard => shard.name)
    this.#self = components.transport.id
    this.#telemetry = components.telemetry
    this.#hosted = new HostedValues(components.parameters, components.shards)
    const allocate = () => this.#hosted.allocate()
    this.#own = allocate()
    this.#values = allocate()
    this.#mixing = createMixing(allocate, weight => {
      this.weight = weight
    })
    this.#rounds = new Rounds(
      { ...components, others: sameShards(components) },
      { timeout: timeout * 1000, longest: this.#hosted.length, counters: this.counters },
    )
    this.barriers = {
      after: step =>
        this.#isPostponed ? step + 1 : this.#origin + (Math.floor((step - this.#origin) / every) + 1) * every,
      drain: signal => this.#rounds.drain(signal),
      synchronize: async (step, signal) => {
        if (this.#isPostponed) this.#origin = step
        await this.#turns.run(() => this.#average(signal))
      },
    }
    const { reduce, outer } = this.#mixing
    if (outer) {
      const { resume, resumeOwn } = outer
      this.outer = { resume, resumeOwn, hold: task => this.#turns.run(() => task(outer.state)) }
    }
    if (reduce) {
      this.reduceGradient = async (gradient, _, signal, { name, onOutcome } = {}) => {
        const outcome = await this.#turns.run(() => this.#reduce(gradient, name, signal))
        onOutcome?.(outcome)
      }
    }
  }

  async start(): Promise<void> {
    if (this.#mixing.begin) {
      await this.#hosted.snapshot(this.#own)
      this.#mixing.begin(this.#own)
    }
    await this.#rounds.start()
  }

  async stop(): Promise<void> {
    this.#rounds.stop()
    await this.#turns.run(async () => {}) // what is under way ends first
  }

  onStep(): void {}

  /** Averages all shards together, whichever one is asked for. */
  exchange(): Promise<ExchangeOutcome> {
    return this.#turns.run(() => this.#average(new AbortController().signal))
  }

  /**
   * Runs an averaging round, and warns if several gave unusable values. A failed round blames no partner, and the final
   * mean would hide that the sites trained alone.
   */
  async #runRound(task: (group: PeerGroup) => Promise<number>, signal: AbortSignal): Promise<ExchangeOutcome> {
    const outcome = await this.#rounds.runRound(task, signal)
    if ((outcome === 'not-finite' || outcome === 'invalid') && ++this.#discarded === DISCARDED_ROUNDS) {
      const values = outcome === 'invalid' ? 'invalid or far too large values' : 'NaN or infinity'
      const message = `${DISCARDED_ROUNDS} rounds of averaging were discarded, the last for ${values}. If that goes on, this site trains alone. Check the averaging rule and its settings`
      warn(this.#telemetry, 'rounds-discarded', message)
    }
    return outcome
  }

  async #average(signal: AbortSignal): Promise<ExchangeOutcome> {
    await this.#hosted.snapshot(this.#own)
    this.#isPostponed = false
    const outcome = await this.#runRound(async group => {
      copyVector(this.#values, this.#own)
      this.#isPostponed = (await this.#mixing.mix(group, this.#values)) === OUT_OF_STEP
      return this.#isPostponed ? 0 : subtract(this.#values, this.#own)
    }, signal)
    if (outcome !== 'ok' || this.#isPostponed) return outcome
    await this.#hosted.add(this.#values)
    this.#mixing.commit?.()
    return outcome
  }

  async #reduce(gradient: Float32Array, name: SumName | undefined, signal: AbortSignal): Promise<SumOutcome> {
    let action: unknown
    for (let attempt = 0; attempt < SUM_ATTEMPTS; attempt++) {
      let contributors: readonly string[] = []
      const outcome = await this.#runRound(async group => {
        this.#hosted.read(gradient, this.#values)
        action = await this.#mixing.reduce!(group, this.#values, name)
        requireFinite(this.#values)
        contributors = group.members
        return 0
      }, signal)
      if (outcome !== 'ok' || action === 'skip') break
      if (action === OUT_OF_STEP || action === 'retry') continue
      this.#hosted.write(this.#values, gradient)
      this.#mixing.commitGradient?.()
      return { contributors }
    }
    if (action !== 'skip' && !name?.overflows) return { contributors: [this.#self] }
    gradient.fill(0)
    return { contributors: [], isSkipped: true }
  }
}

/**
 * Turns the result of an averaging round into the change to this peer's own values.
 * @returns the root mean square of the change
 * @throws MurmurError `VALUES_INVALID`, `MESSAGE_INVALID`
 */
function subtract(result: Float32Array, own: Float32Array): number {
  let squares = 0
  let ownSquares = 0
  for (const [change, before] of inSlices(result, own)) {
    addScaled(change, before, -1)
    squares += roughSumOfSquares(change)
    ownSquares += roughSumOfSquares(before)
  }
  if (!Number.isFinite(squares)) requireFinite(result)
  const count = Math.max(1, own.length)
  const distance = Math.sqrt(squares / count)
  requirePlausible('a round', distance, Math.sqrt(ownSquares / count))
  return distance
}
