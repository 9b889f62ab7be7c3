import type { Clock } from '../../../core/clock.ts'
import { MurmurError } from '../../../core/errors.ts'
import { SLOWEST_LINK } from '../../../core/slowest-link.ts'
import type { PeerId } from '../../../network/transport.ts'
import type { Models } from '../../recovery/models.ts'
import type { SwarmMember } from '../../swarm-member.ts'
import type { CurrentWait } from './current-wait.ts'
import { NEEDED_MS, type Pacer } from './pacer.ts'
import type { Roster } from './roster.ts'
import type { SitePlan } from './site-plan.ts'
import type { WaitTimes } from './wait-times.ts'

const HOLD_LOOK_MS = 100

/** A parameter and its two moments. */
const SNAPSHOT_BYTES = 12

interface LockstepComponents {
  clock: Clock
  member: SwarmMember
  models: Models
  plan: SitePlan
  roster: Roster
  pacer: Pacer
  waiting: CurrentWait
  waits: WaitTimes
}

/** Keeps the sites of an all-reduce run at one step. */
export class Lockstep {
  /** Whether this site's last step was part of a round. */
  wasInRound = true
  readonly #c: LockstepComponents
  /** Milliseconds for which all-reduce has held still for each site that is not level yet, by that site's state. */
  #heldMs = new Map<PeerId, Record<string, number>>()

  constructor(components: LockstepComponents) {
    this.#c = components
  }

  /**
   * Longest wait for a site in this state to have the others' model. A transfer that stalls fails by itself, so the time of the slowest
   * link only bounds a peer that claims to be joining.
   */
  patienceMs(state: string): number {
    const { pacer, member } = this.#c
    return pacer.awayMs + (state === 'joining' ? Math.ceil((SNAPSHOT_BYTES * member.layout.length) / SLOWEST_LINK) : 0)
  }

  /** Every all-reduce step needs all sites. @throws MurmurError `RUN_MISMATCH` */
  requireEqualPlans(): void {
    const { plan, roster, member } = this.#c
    if (!plan.isOwnLoop || !member.averaging.averager.reduceGradient || plan.steps === undefined) return
    const planned = roster.followed().filter(({ report }) => report?.plan.steps)
    const [other] = planned
    if (!other || planned.some(({ report }) => report!.plan.steps === plan.steps)) return
    const message = `all-reduce needs the same total_steps= at every site, but this one plans ${plan.steps} and ${roster.named(other.peer).name} ${other.report!.plan.steps}. Make them equal, or use sparse averaging`
    throw new MurmurError({ code: 'RUN_MISMATCH', message })
  }

  /** Waits until the next step may begin. @param since when this site was ready for it */
  async permit(since: number, signal: AbortSignal): Promise<void> {
    await this.#holdStill(since, signal)
    if (!this.wasInRound) await this.#keepPace(since, signal)
  }

  /** After the last step. The news that this site has finished would break that step's round for those that are still receiving it. */
  async awaitLastRound(signal: AbortSignal): Promise<void> {
    const { models, roster, pacer, clock } = this.#c
    const isUnderWay = (): boolean =>
      roster.followed().some(({ report }) => report?.progress?.steppingFrom === models.steppedFrom)
    const end = clock.now() + pacer.awayMs
    while (models.steppedFrom !== undefined && isUnderWay() && clock.now() < end && !signal.aborted)
      await roster.changed.wait(HOLD_LOOK_MS, signal)
  }

  /** A fast site that is excluded from rounds would outwork the group, and its lone model would prevail. It learns of its return only by trying. */
  async #keepPace(since: number, signal: AbortSignal): Promise<void> {
    const { roster, plan, clock, waits } = this.#c
    const began = clock.now()
    const isAhead = (): boolean =>
      roster.followed().filter(({ done = 1, hasFinished }) => !hasFinished && done < plan.done).length > 1
    while (isAhead() && clock.now() - since < NEEDED_MS && !signal.aborted && !plan.cut.aborted)
      await roster.changed.wait(HOLD_LOOK_MS, signal)
    waits.add('sitesMs', clock.now() - began)
  }

  /** An all-reduce site needs exactly the others' model. Its download costs them about as much as two steps. */
  async #holdStill(since: number, signal: AbortSignal): Promise<void> {
    const { models, roster, pacer, plan, clock, member, waiting, waits } = this.#c
    // A newcomer does not know the absent sites for which the others wait.
    const awaitsThird = (peer: PeerId): boolean =>
      roster.followed().some(site => site.peer === peer && site.report?.wait?.reason === 'away')
    for (let ms = 0; !signal.aborted && !plan.cut.aborted; ) {
      const coming = member.membership
        .peers()
        .filter(({ peer, state }) =>
          state === 'training'
            ? !models.hasAsked(peer) || models.isApart(peer) || awaitsThird(peer)
            : state === 'joining',
        )
      const heldMs = ({ peer, state }: (typeof coming)[number]): number => this.#heldMs.get(peer)?.[state] ?? 0
      this.#heldMs = new Map(
        coming.map(each => [each.peer, { ...this.#heldMs.get(each.peer), [each.state]: heldMs(each) + ms }]),
      )
      const awaited = coming.filter(each => heldMs(each) < this.patienceMs(each.state))
      if (awaited.length === 0 || pacer.isNeeded(clock.now() - since)) break
      for (const { peer, state } of coming) if (state === 'training' && !models.hasAsked(peer)) models.check(peer)
      const sites = awaited.map(({ peer }) => roster.named(peer))
      waiting.set({
        reason: 'behind',
        sites,
        waitedMs: heldMs(awaited[0]!),
        limitMs: this.patienceMs(awaited[0]!.state),
      })
      const began = clock.now()
      await roster.changed.wait(HOLD_LOOK_MS, signal)
      ms = clock.now() - began
      waits.add('sitesMs', ms)
    }
    waiting.set(undefined)
  }
}
