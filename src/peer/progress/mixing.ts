import type { Telemetry } from '../../core/events/telemetry.ts'
import type { Clock } from '../../core/time/clock.ts'
import { abortable } from '../../core/time/deadline.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { CommonModel } from '../member/common-model.ts'
import type { AveragingSite } from '../member/hosted-averaging.ts'
import { rulesOf } from '../member/rules.ts'
import type { SwarmMember } from '../member/swarm-member.ts'
import type { SitePlan } from '../sites/site-plan.ts'
import { PaceNotice, type PaceNoticeInit } from './pace-notice.ts'
import type { WaitTimes } from './wait-times.ts'

/** The share of the run after which a paced site waits for an exchange, if it has had none. */
export const UNMIXED = 0.05

/** Exchanging this many values takes a minute, so even a short run makes these steps between two waits. */
const LARGE = { values: 2 ** 25, steps: 10 }

/** Further exchanges still help a little. They are worth waiting for if each takes fewer milliseconds than this. */
const COSTLY_MS = 100

/** Whether averaging follows its automatic period. It is false where the user has set a period or a budget. */
export const hasAutomaticPeriod = ({ averaging }: RunSpecification): boolean =>
  'every' in averaging && averaging.every === 'auto' && !('budget' in averaging && averaging.budget)

interface MixingComponents {
  clock: Clock
  telemetry: Telemetry
  member: SwarmMember
  common: CommonModel
  plan: SitePlan
  waits: WaitTimes
  /** Called when `isWaiting` has changed. */
  onChange(): void
}

/**
 * Holds a paced site until it has averaged, when it has gone too long without. Fast sites on slow links would otherwise
 * keep pace with each other, and yet train alone.
 */
export class Mixing {
  isWaiting = false
  readonly #c: MixingComponents
  readonly #isAutomatic: boolean
  readonly #mixesShards: boolean
  readonly #notice: PaceNotice
  /** During a wait: the exchanges that each shard still needs. */
  #awaited: { due: Map<string, number>; resolve(): void } | undefined
  #mixed = { done: 0, exchanges: 0 }

  constructor(components: MixingComponents, init: PaceNoticeInit & { specification: RunSpecification }) {
    const { averaging } = init.specification
    this.#c = components
    this.#notice = new PaceNotice(components, init)
    this.#mixesShards = rulesOf({ averaging }).mixesShards
    this.#isAutomatic = hasAutomaticPeriod(init.specification)
  }

  /**
   * Waits for averaging if that is overdue. Call it between two steps.
   * @throws MurmurError `ANSWER_NEEDED`: see `PaceNotice`
   */
  async awaitIfOverdue(signal: AbortSignal): Promise<void> {
    const { member, plan, common } = this.#c
    if (!this.#isAutomatic) return
    if (common.overdue) {
      this.#notice.beforeStep(common.pacing)
      const overdue = common.overdue(UNMIXED * plan.stepsPerRun, signal)
      return overdue && (await this.#waitFor(overdue, signal))
    }
    const { counters, hosts } = member.averaging.averager
    const exchanges = (): number => counters.ok + counters.served
    if (exchanges() - this.#mixed.exchanges < hosts.length) {
      const isLarge = member.shards.reduce((sum, { length }) => sum + length, 0) > LARGE.values
      if (plan.done - this.#mixed.done < Math.max(UNMIXED, isLarge ? LARGE.steps / plan.stepsPerRun : 0)) return
      await this.#waitFor(Promise.race([this.exchangeAll(), this.#mixedEnough()]), signal)
      this.#awaited = undefined
    }
    this.#mixed = { done: plan.done, exchanges: exchanges() }
  }

  /** Exchanges each hosted shard that has a partner once, unless the user has set a period or a budget. */
  async exchangeAll(): Promise<void> {
    if (!this.#isAutomatic) return
    const { membership, averaging } = this.#c.member
    const shards = averaging.averager.hosts.filter(shard => membership.hosts(shard).length > 0)
    await Promise.all(shards.map(shard => averaging.averager.exchange(shard)))
  }

  /**
   * Resolves once each shard has had as many exchanges as it has partners, with values that hold most of the steps
   * since the last wait. That ends a wait too, because a site's own exchange queues behind the one under way and behind
   * its partners', which mix just as well.
   */
  #mixedEnough(): Promise<void> {
    const { membership, averaging } = this.#c.member
    const due = new Map(averaging.averager.hosts.map(shard => [shard, membership.hosts(shard).length]))
    return new Promise(resolve => {
      this.#awaited = { due, resolve }
    })
  }

  onExchanged({ shard, staleness, ms }: Parameters<AveragingSite['onExchanged']>[0]): void {
    if (!this.#awaited || !this.#mixesShards) return
    if (ms < COSTLY_MS || staleness > (UNMIXED / 2) * this.#c.plan.stepsPerRun) return
    const { due, resolve } = this.#awaited
    due.set(shard, (due.get(shard) ?? 0) - 1)
    if (due.values().every(left => left <= 0)) resolve()
  }

  async #waitFor(traffic: Promise<unknown>, signal: AbortSignal): Promise<void> {
    const { clock, waits, onChange, common } = this.#c
    const began = clock.now()
    // A site whose link sets its pace waits after every step, and says so in its usual reports.
    const isNews = !common.pacing
    this.isWaiting = true
    if (isNews) onChange()
    // The wait only paces the site, so it just ends when the signal fires or the traffic fails.
    await abortable(traffic, signal).catch(() => {})
    waits.add('networkMs', clock.now() - began)
    this.isWaiting = false
    if (isNews) onChange()
  }
}
