import type { Status } from '../../../network/membership/status.ts'
import type { PeerId } from '../../../network/transport.ts'
import { nextReason, untilPause } from '../../training/limits/pauses.ts'
import { CopySender } from './copy-sender.ts'
import { type Arrival, PartRecovery, type RecoveryComponents } from './part-recovery.ts'
import { PartWatch } from './part-watch.ts'
import { Trunk } from './trunk.ts'

/** What a peer does beside training, so that no stage, slice or sequence-routed expert is lost or set back. */
export class SplitModel {
  readonly #c: RecoveryComponents
  readonly #watch: PartWatch
  /** Only where peers train freely. Elsewhere all experts follow one schedule, and end together. */
  readonly #trunk: Trunk | undefined
  readonly #recovery: PartRecovery
  readonly #joins: boolean
  /** Until when this peer counts as back from an absence. Only then does another host's step count make it give up its part. */
  #backUntil = -Infinity

  constructor(components: RecoveryComponents, arrival: Arrival) {
    const {
      member,
      progress: { plan },
    } = components
    this.#c = components
    this.#joins = arrival.joins ?? false
    this.#watch = new PartWatch(components)
    this.#recovery = new PartRecovery(components, this.#watch, arrival)
    member.membership.watch(({ change }) => {
      const isBack = change === 'joined' && member.membership.peers().length === 1 && member.progress.step > 0
      if (isBack) this.#backUntil = components.clock.now() + 2000 * components.specification.heartbeat.timeout
    })
    this.#trunk =
      member.experts && member.averages && plan.pace.mode === 'free' && plan.steps
        ? new Trunk(components, plan.steps)
        : undefined
  }

  /** See `PartRecovery.run`. */
  async catchUp(follow: () => Promise<readonly string[]>, signal: AbortSignal): Promise<boolean> {
    const { member, parts, clock, specification } = this.#c
    // Only a member can tell a newcomer whether its part has been trained.
    const isNew = this.#joins && !parts.names.some(name => parts.own(name)) && this.#hosted.length < parts.names.length
    while (isNew && member.membership.peers().length === 0)
      await clock.sleep(500 * specification.heartbeat.interval, signal)
    const hasParts = await this.#recovery.run(this.#trunk?.isDue ? async () => [] : follow, signal)
    return (await this.#trunk?.catchUp(signal)) || hasParts
  }

  /** While this peer trains. Rejects with the signal's reason. */
  async watch(signal: AbortSignal): Promise<void> {
    const { parts } = this.#c
    // A founder that does not average has asked nobody.
    for (const name of this.#hosted) if (!parts.own(name)) parts.hold(name, { version: 0, steps: 0 })
    await Promise.all([this.#watch.run(signal), new CopySender(this.#c).run(signal)])
  }

  /** Runs training, but not while an expert has neither host nor copy. Stages and slices wait by themselves. */
  async train(steps: (signal: AbortSignal) => Promise<void>, signal: AbortSignal): Promise<void> {
    const { clock, member, progress } = this.#c
    if (!member.experts) return await steps(signal)
    const reason = async () => (this.#watch.isHeld && progress.plan.done < 1 ? 'held' : undefined)
    while (!signal.aborted && (await untilPause(clock, reason, steps, signal)))
      await nextReason(clock, reason, 'held', signal).catch(() => {}) // interrupted
  }

  onStatus(peer: PeerId, status: Status): void {
    this.#c.parts.onStatus(peer, status, this.#c.member.reputation.isProven(peer))
    this.#trunk?.onStatus(status)
    if (this.#c.member.isReady && this.#isStale) this.#c.progress.onLagging('behind')
  }

  onStep(): void {
    this.#trunk?.onStep()
  }

  get #hosted(): string[] {
    return this.#c.member.hosts.filter(name => this.#c.parts.layouts.has(name))
  }

  get #isStale(): boolean {
    const { clock, parts, progress } = this.#c
    return (
      clock.now() < this.#backUntil &&
      !progress.hasFinished &&
      this.#hosted.some(name => this.#recovery.lagsHosts(name, parts.own(name)))
    )
  }

  /** After a reset, two hosts of a part average only once they know that they have the same version. */
  isApart(peer: PeerId): boolean {
    const { parts, member } = this.#c
    const differs = (name: string): boolean =>
      parts.orders(name) > 0 &&
      member.membership.get(peer)?.shards.includes(name) !== false &&
      parts.heldBy(peer, name)?.version !== parts.own(name)?.version
    return this.#isStale || this.#trunk?.isApart(peer) || this.#hosted.some(differs)
  }
}
