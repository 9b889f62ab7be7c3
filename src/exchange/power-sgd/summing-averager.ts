import * as z from 'zod'
import { MurmurError, usage } from '../../core/errors.ts'
import { lowerMedian } from '../../core/math/median.ts'
import { Semaphore } from '../../core/time/semaphore.ts'
import type { GradientReducer, SumName, SumOutcome } from '../../core/vectors/parameters.ts'
import { allFinite, blend } from '../../core/vectors/vector.ts'
import { plausibleDistance } from '../aggregation/plausible.ts'
import {
  type Averager,
  type AveragerComponents,
  type Barriers,
  type ExchangeOutcome,
  zeroCounters,
} from '../averager.ts'
import { fingerprint } from '../rounds/fingerprint.ts'
import type { PeerGroup } from '../rounds/peer-group.ts'
import { Rounds } from '../rounds/rounds.ts'
import { actionFor, codeOf, PARAMETERS, SUM_ATTEMPTS } from '../rounds/sum-names.ts'
import { CommonMean } from '../secure/common-mean.ts'
import { boundedWeights, LEAST_MEMBERS, plainWeights } from '../secure/group-bounds.ts'
import { type MeanInit, Scale, scaledMean } from '../sums/scaled-mean.ts'
import { OPENING_WORDS, type OpenSums, SECURE_PROTOCOL, SlicedSums } from '../sums/sliced-sums.ts'
import { wordsOf } from '../sums/words.ts'
import { PowerSgd, type Tensor, valuesOf } from './power-sgd.ts'
import { LINK_TIME, type RankSetting } from './ranks.ts'

/** A step's time is the median of so many. The first has not been timed. */
const STEP_TIMES = { count: 9, firstMs: 1000 }

/** A run's first steps send more. The loss falls steeply there, so what the residual brings later is out of date. */
const WARM_UP = { steps: 10, factor: 3 }

const flag = z.coerce.boolean()

/**
 * What a member says in the clear before a step's sums. About its gradient, that shows only whether it is zero or has
 * overflowed.
 */
const opening = z.object({
  /** The code of what the member brings to the averaging round: see `sum-names.ts`. */
  brings: z.int().min(1),
  /**
   * Whether the member has values to add. It adds zeros instead if its values were in a masked sum that failed, or if
   * they are all zero, and so hide nothing.
   */
  isFresh: flag,
  /** How much the member should count; 0 if like the others. */
  share: z.number().min(0).max(Number.MAX_SAFE_INTEGER),
  /** Milliseconds that the member's steps leave for their sums. */
  linkMs: z.number().min(0).max(Number.MAX_SAFE_INTEGER),
  /** A checksum of all means so far; -1 if unknown. */
  checksum: z.int(),
  /**
   * The digest of the member's last sums, or 0, if it brings a gradient. Otherwise the fingerprint of its parameters.
   */
  state: z.int(),
  wantsMean: flag,
})

type Opening = z.output<typeof opening>

export interface SummingInit {
  /** Steps between two means of the parameters. */
  every: number
  /** The timeout of an averaging round, in seconds. */
  timeout: number
  rank: RankSetting
  secure: boolean
}

/**
 * All-reduce through sliced sums of compressed gradients. In a secure run a step gets a sum of at least four gradients, or else zeros.
 * So parameters and optimizer never hold a site's own gradient, and joiners may have them.
 */
export class SummingAverager implements Averager {
  readonly hosts: readonly string[]
  readonly isSecure: boolean
  readonly counters = zeroCounters()
  /** The parameters that all members had after a step. Their generation is the number of that averaging round. */
  readonly lastMean = new CommonMean()
  /** Whether the members' parameters differed before the last mean, so that it took a sum. */
  hasDrifted = false
  weight: number | undefined
  /** The number of steps in a row that got no sum. */
  failures = 0
  readonly barriers: Barriers = {
    // Only a step's averaging round shows whether a mean follows it.
    after: step => step + 1,
    drain: signal => this.#rounds.drain(signal),
    synchronize: async (_, signal) => {
      if (this.#isMeanDue) await this.#turns.run(() => this.#averageParameters(signal))
    },
  }
  readonly #c: AveragerComponents
  readonly #every: number
  readonly #tensors: readonly Tensor[]
  readonly #rounds: Rounds
  readonly #sums: SlicedSums
  readonly #compressor: PowerSgd
  readonly #parameters: Float32Array<SharedArrayBuffer>
  readonly #scratch: Int32Array
  readonly #turns = new Semaphore(1)
  #step = 0
  #state = 0
  #isFresh = true
  #stepsToMean: number
  #isMeanDue = false
  #stepTimes: number[] = []
  #steppingSince: number | undefined

  /** @throws MurmurError `USAGE` */
  constructor(components: AveragerComponents, init: SummingInit) {
    const { shards, parameters, training, clock } = components
    const length = shards.reduce((sum, shard) => sum + shard.length, 0)
    this.#c = components
    this.isSecure = init.secure
    this.#every = init.every
    this.#tensors = components.tensors ?? shards.map(shard => ({ ...shard, shape: [shard.length] }))
    if (this.#tensors.some(tensor => tensor.offset + tensor.length > length))
      throw usage('PowerSGD and secure aggregation need peers that host the whole model')
    this.hosts = shards.map(({ name }) => name)
    this.#stepsToMean = init.every
    this.#compressor = new PowerSgd(components, this.#tensors, init.rank)
    this.#parameters = parameters.allocate(length)
    this.#scratch = wordsOf(parameters.allocate(length + this.#tensors.length))
    this.#sums = new SlicedSums(clock, { isMasked: init.secure, longest: Math.ceil(length / 2) })
    this.#rounds = new Rounds(
      { ...components, others: () => training(this.hosts[0]!) },
      {
        timeout: 1000 * init.timeout,
        longest: Math.max(OPENING_WORDS, this.#scratch.length),
        counters: this.counters,
        ...(init.secure && { protocol: SECURE_PROTOCOL.id, fewest: LEAST_MEMBERS }),
      },
    )
  }

  async start(): Promise<void> {
    // Where no checksum holds sites in lockstep, a joiner's parameters are some steps old.
    if (this.#c.checksum?.() === undefined) this.requestMean()
    await this.#rounds.start()
  }

  async stop(): Promise<void> {
    this.#rounds.stop()
    await this.#turns.run(async () => {}) // what is under way ends first
  }

  onStep(): void {
    this.#stepsToMean--
  }

  exchange(): Promise<ExchangeOutcome> {
    return this.#turns.run(() => this.#averageParameters(new AbortController().signal))
  }

  /** The number of members that an averaging round would have if it began now. */
  countMembers(): number {
    return this.#rounds.countMembers()
  }

  /** Has all members average their parameters after the next step. */
  requestMean(): void {
    this.#stepsToMean = 0
  }

  readonly reduceGradient: GradientReducer = (gradient, step, signal, { name, onOutcome } = {}) =>
    this.#turns.run(async () => {
      const { clock } = this.#c
      this.#step = step
      if (this.#steppingSince !== undefined)
        this.#stepTimes = [...this.#stepTimes, clock.now() - this.#steppingSince].slice(-STEP_TIMES.count)
      const outcome = await this.#reduce(gradient, name, signal)
      this.failures = outcome ? 0 : this.failures + 1
      const usesOwn = !this.isSecure && !name?.overflows
      const result = outcome ?? (usesOwn ? { contributors: [this.#c.transport.id] } : { contributors: [] })
      if (result.contributors.length === 0) gradient.fill(0)
      this.#steppingSince = clock.now()
      onOutcome?.(result)
    })

  /** Sums a step's gradient with the other members'. @returns undefined if the averaging round failed */
  async #reduce(
    gradient: Float32Array,
    name: SumName | undefined,
    signal: AbortSignal,
  ): Promise<SumOutcome | undefined> {
    const hasValues = (tensor: Tensor): boolean =>
      !tensor.statistic && !tensor.frozen && valuesOf(gradient, tensor).some(Boolean)
    this.#isFresh = !this.isSecure || this.#tensors.some(hasValues)
    const brings = codeOf(name)
    let outcome: SumOutcome | undefined
    for (let attempt = 0, retries = true; retries && attempt < SUM_ATTEMPTS; attempt++) {
      retries = false
      await this.#rounds.runRound(async group => {
        const round = await this.#open(group, { brings, state: this.#state })
        const action = actionFor(
          brings,
          round.said.map(each => each.brings),
        )
        retries = action === 'retry'
        if (action === 'skip') outcome = { contributors: [], isSkipped: true }
        if (action !== 'sum' || !round.hasEnough) return 0
        await this.#sumGradient(gradient, round)
        this.#isMeanDue ||= round.said.some(each => each.wantsMean)
        this.weight = round.weight
        outcome = { contributors: group.members.filter((_, rank) => round.said[rank]!.isFresh) }
        return 0
      }, signal)
    }
    return outcome
  }

  async #sumGradient(gradient: Float32Array, round: OpenRound): Promise<void> {
    const { said, rate, lightest } = round
    if (said.some(({ state }) => state === 0 || state !== this.#state)) this.#compressor.reset()
    const bytes = rate * Math.max(...said.map(({ linkMs }) => linkMs))
    if (!this.#isFresh) gradient.fill(0)
    this.#isFresh = !this.isSecure
    this.#state = 0
    try {
      await this.#compressor.mean(gradient, { bytes, lightest }, round)
      if (!allFinite(gradient)) {
        gradient.fill(0)
        throw new MurmurError({ code: 'VALUES_INVALID', message: 'Expected a finite sum of the gradients' })
      }
    } catch (error) {
      this.#compressor.dropResiduals()
      throw error
    }
    this.#state = round.digest()
  }

  /**
   * Averages the members' parameters, because different devices round the same step differently. Sites with equal
   * parameters send only their fingerprints.
   */
  async #averageParameters(signal: AbortSignal): Promise<ExchangeOutcome> {
    const [{ parameters }, own] = [this.#c, this.#parameters]
    this.#isMeanDue = false
    this.#isFresh = true
    await parameters.snapshot(0, own)
    const state = fingerprint(own)
    let taken: { mean: Float32Array; generation: number; distance: number } | undefined
    const outcome = await this.#rounds.runRound(async group => {
      const round = await this.#open(group, { brings: PARAMETERS, state })
      if (round.said.some(each => each.brings !== PARAMETERS) || !round.hasEnough) return 0
      const mean = own.slice()
      const summands = this.#tensors
        .map(tensor => valuesOf(mean, tensor))
        .map(values => ({ values, mean: values, scale: new Scale(), bits: 32 }))
      this.#isFresh = !this.isSecure
      this.#stepsToMean = this.#every
      this.hasDrifted = round.said.some(each => each.state !== state)
      if (this.hasDrifted) await scaledMean(summands, round)
      taken = { mean, generation: group.round, distance: plausibleDistance('a round', mean, own) }
      return 0 // heartbeats would publish how far this site was from the mean
    }, signal)
    if (!taken) return outcome
    if (this.isSecure) this.lastMean.set(taken.mean, taken.generation)
    if (taken.distance === 0) return outcome
    blend(own, -1, taken.mean, 1)
    await parameters.apply(0, own, 1)
    return outcome
  }

  async #open(group: PeerGroup, subject: Pick<Opening, 'brings' | 'state'>): Promise<OpenRound> {
    const { contribution, onOtherModel } = this.#c
    const checksum = this.#c.checksum?.() ?? -1
    const stepMs = this.#stepTimes.length > 0 ? lowerMedian(this.#stepTimes) : STEP_TIMES.firstMs
    const sums = await this.#sums.open(group, opening, {
      ...subject,
      checksum,
      isFresh: this.#isFresh,
      share: contribution?.share?.() ?? 0,
      linkMs: Math.round((this.#step < WARM_UP.steps ? WARM_UP.factor : 1) * LINK_TIME * stepMs),
      wantsMean: this.#stepsToMean <= 1,
    })
    for (const [rank, theirs] of sums.said.entries())
      if (theirs.checksum !== checksum && Math.min(checksum, theirs.checksum) >= 0) onOtherModel?.(group.members[rank]!)
    const fresh = sums.said.filter(each => each.isFresh)
    const weights = (this.isSecure ? boundedWeights : plainWeights)(fresh.map(({ share }) => share))
    const total = weights.reduce((sum, weight) => sum + weight, 0)
    return {
      ...sums,
      scratch: this.#scratch,
      weight: (weights[fresh.indexOf(sums.said[group.members.indexOf(group.self)]!)] ?? 0) / total,
      lightest: Math.min(...weights) / total,
      hasEnough: !this.isSecure || fresh.length >= LEAST_MEMBERS,
    }
  }
}

interface OpenRound extends OpenSums, MeanInit {
  sum: OpenSums['sum']
  said: Opening[]
  lightest: number
  /** Whether enough members have values to hide each other's. */
  hasEnough: boolean
}
