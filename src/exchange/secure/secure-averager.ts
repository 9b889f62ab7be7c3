import * as z from 'zod'
import { discard } from '../../core/debug-log.ts'
import { Semaphore } from '../../core/semaphore.ts'
import { triad } from '../../core/vector.ts'
import { distanceBetween } from '../aggregation/distances.ts'
import {
  type Averager,
  type AveragerComponents,
  type Barriers,
  type ExchangeOutcome,
  zeroCounters,
} from '../averager.ts'
import { decodeAsReceived, wireFormat } from '../compression/wire-format.ts'
import type { PeerGroup } from '../rounds/peer-group.ts'
import { Rounds } from '../rounds/rounds.ts'
import { OPENING_WORDS, SECURE_PROTOCOL, SlicedSums } from '../sums/sliced-sums.ts'
import type { Grouping } from '../topology/mixing.ts'
import { CommonMean } from './common-mean.ts'
import {
  contributors,
  influenceOf,
  LEAST_MEMBERS,
  largeEnough,
  type Position,
  stepsOfTurn,
  swapPositions,
  USUAL_PERIOD,
  weightOf,
} from './round-plan.ts'
import {
  decodeRoots,
  encodeRoots,
  FINE_SCALE,
  type FixedPoint,
  fixedPointMean,
  overflowError,
  Summands,
} from './summands.ts'

/** The opening of a sum has no fields of its own, because the positions have said it all. */
const opening = z.object({})

interface SecureInit {
  /** The most local steps between two averaging rounds. */
  every: number
  /** The timeout of an averaging round, in seconds. */
  timeout: number
  /** Divides the sites in all rounds but the last. @default they are one group */
  groupsOf?(sites: number, round: number): Grouping
}

/** What the site's run adds to its position. */
export type RemainingWork = Pick<Position, 'remaining' | 'share' | 'isFinished' | 'awaitsSite'>

export interface Meeting {
  outcome: ExchangeOutcome
  /** The positions of the members; none if the averaging round failed. */
  positions: readonly Position[]
  /** Whether all had one mean already, and nothing to add to it. */
  isSettled: boolean
  /** Steps that this site makes before the next averaging round. */
  steps: number
}

const OPEN_ENDED: RemainingWork = { remaining: -1, share: 0, isFinished: false, awaitsSite: false }

/**
 * Averages the whole model in rounds of secure sums of the sites' changes. A site sends its position, masked values and
 * the common mean, and nothing else.
 */
export class SecureAverager implements Averager {
  readonly hosts: readonly string[]
  weight: number | undefined
  readonly counters = zeroCounters()
  readonly barriers: Barriers = {
    after: step => (step < this.#turn.from ? this.#turn.from : this.#turn.to),
    drain: signal => this.#rounds.drain(signal),
    synchronize: async (step, signal) => {
      if (step > this.#step) this.onStep(step)
      await this.meet(() => OPEN_ENDED, signal).catch(discard('a secure round')) // counted as a failed round
    },
  }
  readonly #c: AveragerComponents
  readonly #init: SecureInit
  readonly #mean: CommonMean
  readonly #rounds: Rounds
  readonly #sums: SlicedSums
  readonly #summands: Summands
  readonly #buffers: Record<'own' | 'values' | 'received', Float32Array<SharedArrayBuffer>>
  readonly #turns = new Semaphore(1)
  #step = 0
  #turn = { from: 0, to: 0 }
  /**
   * The steps since a sum of this site's values may have become known. Values never enter a second sum, whose
   * difference to the first would expose a site.
   */
  #fresh = { parameters: 0, moments: 0 }
  #overflow: unknown

  constructor(components: AveragerComponents, init: SecureInit) {
    const { parameters, shards, tensors = [], partners } = components
    const length = Math.max(...shards.map(shard => shard.offset + shard.length))
    this.#c = components
    this.#init = init
    this.hosts = shards.map(({ name }) => name)
    this.#mean = components.commonMean ?? new CommonMean()
    this.#summands = new Summands(length, tensors)
    this.#sums = new SlicedSums(components.clock, { isMasked: true, longest: this.#summands.length })
    const allocate = (): Float32Array<SharedArrayBuffer> => parameters.allocate(this.#summands.length)
    this.#buffers = { own: parameters.allocate(length), values: allocate(), received: allocate() }
    this.#rounds = new Rounds(
      // Sites that have finished take part too, since they need the last mean.
      { ...components, others: () => partners(this.hosts[0]!) },
      {
        protocol: SECURE_PROTOCOL.id,
        timeout: 1000 * init.timeout,
        longest: Math.max(OPENING_WORDS, this.#summands.length),
        counters: this.counters,
        fewest: LEAST_MEMBERS,
      },
    )
  }

  async start(): Promise<void> {
    const { step } = await this.#c.parameters.snapshot(0, this.#buffers.own)
    this.#step = step
    this.#turn = { from: step, to: step + this.#init.every }
    await this.#rounds.start()
  }

  async stop(): Promise<void> {
    this.#rounds.stop()
    await this.#turns.run(async () => {}) // what is under way ends first
  }

  onStep(step: number): void {
    this.#step = step
    this.#fresh.parameters++
    this.#fresh.moments++
  }

  async exchange(): Promise<ExchangeOutcome> {
    const meeting = await this.meet(() => OPEN_ENDED, new AbortController().signal).catch(discard('a secure round'))
    return meeting?.outcome ?? 'not-finite'
  }

  /**
   * Takes part in one averaging round. Call it only while the trainer is idle.
   * @throws MurmurError `VALUES_INVALID` if this site's parameters cannot be masked
   */
  meet(remainingWork: () => RemainingWork, signal: AbortSignal): Promise<Meeting> {
    return this.#turns.run(async () => {
      let positions: Position[] = []
      const outcome = await this.#rounds.runRound(async group => {
        const before = this.#mean.values
        positions = await swapPositions(group, await this.#position(remainingWork(), group.members.length))
        await this.#mix(group, positions)
        // Heartbeats publish this distance, so it is between two means.
        return before ? distanceBetween(before, this.#mean.values!) / Math.sqrt(before.length) : 0
      }, signal)
      if (outcome !== 'ok') positions = outcome === 'no-partner' ? [await this.#position(remainingWork(), 1)] : []
      const own = positions.find(({ peer }) => peer === this.#c.transport.id)
      const steps = own ? stepsOfTurn(own, positions) : this.#init.every
      this.#turn = { from: this.#step, to: this.#step + steps }
      if (this.#overflow) throw this.#overflow
      const areAlike = new Set(positions.map(({ fingerprint }) => fingerprint)).size === 1
      return { outcome, positions, steps, isSettled: areAlike && contributors(positions).length === 0 }
    })
  }

  async #position(remainingWork: RemainingWork, members: number): Promise<Position> {
    const { transport, parameters, contribution } = this.#c
    const { every } = this.#init
    const { own, values } = this.#buffers
    const origin = this.#mean.values
    await parameters.snapshot(0, own)
    // The doubled scale leaves room for the rounding of a move to a newer mean.
    const fitsFine = origin && this.#summands.encode(own, 1, { origin, scale: 2 * FINE_SCALE, members }, values)
    const sharesMoments = contribution !== undefined && contribution.moments !== 'none' && this.#fresh.moments > 0
    return {
      ...remainingWork,
      peer: transport.id,
      fingerprint: this.#mean.fingerprint,
      generation: this.#mean.values ? this.#mean.generation : -1,
      fresh: this.#fresh.parameters,
      period: contribution && every === USUAL_PERIOD ? Math.min(every, contribution.period()) : every,
      needsRange: !fitsFine,
      hasMoments: sharesMoments && (await this.#readMoments()),
    }
  }

  /** Leaves the second moments in the buffer `received`. @returns whether there are any */
  async #readMoments(): Promise<boolean> {
    const second = this.#buffers.received.subarray(0, this.#buffers.own.length)
    return Boolean(await this.#c.parameters.readMoments?.(0, { first: second.subarray(0, 0), second }))
  }

  /** Adds up what is fresh, and passes the newest mean to those who lack it. */
  async #mix(group: PeerGroup, all: readonly Position[]): Promise<void> {
    const newest = all.reduce((a, b) => (b.generation > a.generation ? b : a))
    const differing = all.filter(each => each.fingerprint !== newest.fingerprint)
    // Sites that are behind first move their changes to the newest mean, or their old parameters would undo the others'
    // work.
    const behind = contributors(all).filter(each => differing.includes(each) && each.generation < newest.generation)
    await this.#passMean(group, 'newest', newest, behind)
    const fresh = contributors(all).map(each =>
      behind.includes(each) ? { ...each, fingerprint: newest.fingerprint } : each,
    )
    const generation = newest.generation + Math.sign(fresh.length)
    if (generation < 0) return
    const isLast = fresh.some(({ isFinished, remaining }) => isFinished || remaining === 0)
    const grouping = isLast || fresh.length === 0 ? undefined : this.#init.groupsOf?.(fresh.length, group.round)
    const mates = largeEnough(grouping?.groups ?? [], fresh).find(each => each.some(({ peer }) => peer === group.self))
    if (mates)
      await this.#adopt(await this.#sum({ ...group, members: mates.map(({ peer }) => peer) }, mates), generation)

    const lacking = fresh[0] ? all.filter(each => each.fresh === 0) : differing
    await this.#passMean(group, 'common', { ...(fresh[0] ?? newest), generation }, lacking)
    this.#mean.generation = generation
  }

  async #passMean(group: PeerGroup, part: string, source: Position, lacking: readonly Position[]): Promise<void> {
    const format = wireFormat('float32')
    if (source.peer === group.self)
      await group.all(lacking.map(({ peer }) => group.send(peer, part, this.#mean.values!, format)))
    if (!lacking.some(({ peer }) => peer === group.self)) return
    const mean = new Float32Array(this.#buffers.own.length)
    await group.receive(source.peer, part, mean, format)
    await this.#adopt(mean, source.generation)
  }

  /**
   * Agrees on the origin and scale of a sum. Sites that come from different groups hold different means, so they
   * measure from a rough copy of one, and the sum averages those too.
   */
  async #fixedPoint(group: PeerGroup, mates: readonly Position[]): Promise<FixedPoint> {
    const [first, members, mean] = [mates[0]!, mates.length, this.#mean.values]
    if (mean && mates.every(each => each.fingerprint === first.fingerprint))
      return { origin: mean, scale: mates.some(each => each.needsRange) ? 1 : FINE_SCALE, members }
    const [origin, rough] = [new Float32Array(this.#buffers.own.length), wireFormat('int8')]
    if (mean && first.peer === group.self) {
      decodeAsReceived(rough, mean, origin)
      await group.all(mates.slice(1).map(({ peer }) => group.send(peer, 'origin', mean, rough)))
    } else if (mean) await group.receive(first.peer, 'origin', origin, rough)
    return { origin, scale: 1, members }
  }

  async #sum(group: PeerGroup, mates: readonly Position[]): Promise<Float32Array> {
    const { parameters } = this.#c
    const { own, values, received } = this.#buffers
    const fixedPoint = await this.#fixedPoint(group, mates)
    const sum = async (subject: 'parameters' | 'moments', members: readonly string[]): Promise<void> => {
      const sums = await this.#sums.open({ ...group, members }, opening, {})
      this.#fresh[subject] = 0
      await fixedPointMean(values, sums, members.length)
    }
    const sharing = mates.flatMap(({ peer, hasMoments }) => (hasMoments ? peer : []))
    if (sharing.length >= LEAST_MEMBERS && sharing.includes(group.self)) {
      own.set(received.subarray(0, own.length))
      encodeRoots(own, sharing.length, values.fill(0, own.length))
      await sum('moments', sharing)
      decodeRoots(values, sharing.length, own)
      await parameters.mixMoments?.(0, { first: own.subarray(0, 0), second: own }, { first: 0, second: 1 })
    }
    await parameters.snapshot(0, own)
    this.weight = influenceOf(group.self, mates)
    if (!this.#summands.encode(own, weightOf(group.self, mates), fixedPoint, values)) {
      this.#overflow = overflowError(mates.length)
      throw this.#overflow
    }
    await sum('parameters', group.members)
    return this.#summands.decode(values, fixedPoint)
  }

  async #adopt(mean: Float32Array, generation: number): Promise<void> {
    const { parameters } = this.#c
    const { own } = this.#buffers
    await parameters.snapshot(0, own)
    const change = this.#buffers.values.subarray(0, own.length)
    this.#summands.requirePlausible(mean, own, change)
    // Steps that are in no sum yet wait for the next one, on top of the new mean.
    const retainsChange = this.#fresh.parameters > 0
    triad(change, mean, retainsChange ? (this.#mean.values ?? mean) : own, -1)
    if (retainsChange) this.#summands.omitStatistics(change)
    this.#mean.set(mean, { generation, step: this.#step })
    await parameters.apply(0, change, 1)
  }
}
