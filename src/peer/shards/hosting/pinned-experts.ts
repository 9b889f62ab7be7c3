import { discard } from '../../../core/debug-log.ts'
import { warn } from '../../../core/events/telemetry.ts'
import type { Status } from '../../../network/membership/status.ts'
import type { PeerId } from '../../../network/transport.ts'
import type { Hosting } from '../../member/hosting.ts'
import { nextReason, untilPause } from '../../training/limits/pauses.ts'
import { ExpertHosting } from './expert-hosting.ts'
import { type HostingComponents, type HostingInit, SplitModel } from './split-model.ts'
import { Trunk } from './trunk.ts'

/** The milliseconds to wait for a host of every expert, which somebody may have to start by hand. */
const HOSTS_MS = 3_600_000

/**
 * Hosts some experts of a model that routes whole sequences, and the trunk (the parameters outside all experts). The
 * other experts exist only at other peers.
 */
export class PinnedExperts extends SplitModel {
  readonly experts: ExpertHosting
  /** The trunk has its own schedule only where peers train freely. Elsewhere all experts follow one, and end together. */
  readonly #trunk: Trunk | undefined

  constructor(components: HostingComponents, init: HostingInit, experts: number) {
    super('experts', components, init)
    const { member, plan } = components
    const { pace, steps } = plan
    this.experts = new ExpertHosting(this.c, experts)
    this.#trunk = member.averages && pace.mode === 'free' && steps ? new Trunk(this.c, steps) : undefined
  }

  protected override get followsHosts(): boolean {
    return !this.#trunk?.isDue
  }

  override async catchUp(...[follow, signal]: Parameters<Hosting['catchUp']>): Promise<boolean> {
    const hasTakenExperts = await super.catchUp(follow, signal)
    return (await this.#trunk?.catchUp(signal)) || hasTakenExperts
  }

  /**
   * Holds back a new run until each expert has a host. An expert whose host came late would see less text than the
   * others.
   */
  override async awaitExperts(signal: AbortSignal): Promise<void> {
    const { clock, telemetry, membership, member, waiting } = this.c
    const { resumed, specification } = this.init
    // An extended run begins with the earlier one's step, but without its progress.
    const first = resumed && !resumed.progress ? resumed.step : 0
    const begins = (): boolean =>
      member.progress.step === first && membership.peers().every(({ step }) => step <= first)
    const began = clock.now()
    for (let said = ''; begins() && clock.now() < began + HOSTS_MS; ) {
      const orphans = this.experts.orphans()
      if (orphans.length === 0) break
      const missing = orphans.join(', ')
      waiting.set({ reason: 'quorum', sites: [], more: orphans.length, waitedMs: clock.now() - began })
      const message = `Waiting for a host of ${missing}: start more peers, or host more here with --host`
      if (missing !== said) warn(telemetry, 'expert-missing', new Error(message))
      said = missing
      await clock.sleep(specification.heartbeat.interval * 500, signal)
    }
    waiting.set(undefined)
  }

  /** Runs the steps, and interrupts them while an expert has neither host nor copy. */
  override async train(...[steps, signal]: Parameters<Hosting['train']>): Promise<void> {
    const { clock, plan } = this.c
    const reason = async (): Promise<string | undefined> =>
      this.shardWatch.isHeld && plan.done < 1 ? 'held' : undefined
    while (!signal.aborted && (await untilPause(clock, reason, steps, signal)))
      await nextReason(clock, reason, 'held', signal).catch(discard('waiting for an expert'))
  }

  override onStep(): void {
    this.#trunk?.onStep()
  }

  override onStatus(peer: PeerId, status: Status): void {
    super.onStatus(peer, status)
    this.#trunk?.onStatus(status)
  }

  override isApart(peer: PeerId): boolean {
    return this.#trunk?.isApart(peer) || super.isApart(peer)
  }
}
