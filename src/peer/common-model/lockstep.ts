import { MurmurError } from '../../core/errors.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { PeerId } from '../../network/transport.ts'
import type { SwarmMember } from '../member/swarm-member.ts'
import { NEEDED_MS } from '../progress/pacer.ts'
import type { RunProgress } from '../progress/run-progress.ts'

const HOLD_LOOK_MS = 100

type Progress = Pick<RunProgress, 'plan' | 'roster' | 'models' | 'pacer' | 'waiting' | 'waits' | 'ownProgress'>

interface LockstepComponents {
  clock: Clock
  member: Pick<SwarmMember, 'membership'>
  site(): { progress: Progress }
}

/** The waits that hold the sites of an all-reduce run at one step. */
export class Lockstep {
  /** Whether this site's last step took part in an averaging round. */
  wasInAveragingRound = true
  readonly #c: LockstepComponents
  /** Milliseconds for which all-reduce has held still for each site that is not level yet, by that site's state. */
  #heldMs = new Map<PeerId, Record<string, number>>()

  constructor(components: LockstepComponents) {
    this.#c = components
  }

  get #progress(): Progress {
    return this.#c.site().progress
  }

  /**
   * Refuses a loop that plans other steps than the rest, since every all-reduce step needs all sites.
   * @throws MurmurError `RUN_MISMATCH`
   */
  requireEqualPlans(): void {
    const { plan, roster } = this.#progress
    if (!plan.isOwnLoop || plan.steps === undefined) return
    const planned = roster.followed().filter(({ report }) => report?.plan.steps)
    const [other] = planned
    if (!other || planned.some(({ report }) => report!.plan.steps === plan.steps)) return
    const message = `all-reduce needs the same total_steps= at every site, but this one plans ${plan.steps} and ${roster.named(other.peer).name} ${other.report!.plan.steps}. Make them equal, or use sparse averaging`
    throw new MurmurError({ code: 'RUN_MISMATCH', message })
  }

  /** Waits until the next step may begin. @param since when this site was ready for it */
  async permit(since: number, signal: AbortSignal): Promise<void> {
    await this.#holdStill(since, signal)
    if (!this.wasInAveragingRound) await this.#awaitGroup(since, signal)
  }

  /**
   * Holds back a site that is excluded from averaging rounds while it is ahead. It would otherwise outwork the group,
   * and its lone model would prevail. The wait is bounded, because the site learns of its return only by trying.
   */
  async #awaitGroup(since: number, signal: AbortSignal): Promise<void> {
    const { clock } = this.#c
    const { roster, plan, waits } = this.#progress
    const began = clock.now()
    const isAhead = (): boolean =>
      roster.followed().filter(({ done = 1, hasFinished }) => !hasFinished && done < plan.done).length > 1
    while (isAhead() && clock.now() - since < NEEDED_MS && !signal.aborted && !plan.cut.aborted)
      await roster.changed.wait(HOLD_LOOK_MS, signal)
    waits.add('sitesMs', clock.now() - began)
  }

  /**
   * Waits between two steps while another site fetches the model. Under all-reduce it needs exactly the others' model,
   * and its download costs them about as much as two steps.
   */
  async #holdStill(since: number, signal: AbortSignal): Promise<void> {
    const { clock, member } = this.#c
    const { models, roster, pacer, plan, waiting, waits } = this.#progress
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
      const awaited = coming.filter(each => heldMs(each) < this.#progress.ownProgress.patienceMs(each.state))
      if (awaited.length === 0 || pacer.isNeeded(clock.now() - since)) break
      for (const { peer, state } of coming) if (state === 'training' && !models.hasAsked(peer)) models.check(peer)
      const sites = awaited.map(({ peer }) => roster.named(peer))
      waiting.set({
        reason: 'behind',
        sites,
        waitedMs: heldMs(awaited[0]!),
        limitMs: this.#progress.ownProgress.patienceMs(awaited[0]!.state),
      })
      const began = clock.now()
      await roster.changed.wait(HOLD_LOOK_MS, signal)
      ms = clock.now() - began
      waits.add('sitesMs', ms)
    }
    waiting.set(undefined)
  }
}
