import type { PeerId } from '../../network/transport.ts'
import { runId } from '../../run/specification/run-id.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { SiteService } from '../member/services.ts'
import type { Departure } from '../member/site-report.ts'
import type { SwarmMember, SwarmMemberComponents } from '../member/swarm-member.ts'
import type { RunProgress } from '../progress/run-progress.ts'
import { isGenuineDeparture } from '../sites/departure.ts'
import type { CheckpointWriter } from '../training/recording/checkpoint-writer.ts'

interface SteeringComponents extends SwarmMemberComponents, Pick<RunProgress, 'roster' | 'reports' | 'ownProgress'> {
  member: Pick<SwarmMember, 'membership'>
  writer: CheckpointWriter
}

/** Carries out at one site what people have decided: the end of the run, a removal, another site's departure. */
export class Steering implements SiteService {
  readonly #c: SteeringComponents
  readonly #run: RunSpecification
  /** Senders whose departures are being checked, or were forged. */
  readonly #unheard = new Set<PeerId>()
  #hasEnded = false
  #unwatch: (() => void) | undefined

  constructor(components: SteeringComponents, run: RunSpecification) {
    this.#c = components
    this.#run = run
  }

  /**
   * Begins to obey orders. They count only from now on, because a site that ended before it had joined would be left
   * with stale parameters.
   */
  start(): void {
    this.#unwatch = this.#c.transport.orders?.watch(() => this.#obey())
    this.#obey()
  }

  stop(): void {
    this.#unwatch?.()
  }

  #obey(): void {
    const { transport, telemetry, roster, ownProgress, member } = this.#c
    for (const { peer, gone } of roster.sites) {
      if (gone || !transport.orders?.isRemoved(peer)) continue
      roster.release(peer, { reason: 'removed' })
      member.membership.dismiss(peer)
    }
    if (this.#hasEnded || !transport.orders?.hasEnded()) return
    this.#hasEnded = true
    telemetry.record({ type: 'order', order: 'end' })
    ownProgress.endByOrder()
  }

  async onDepartures(sender: PeerId, departures: readonly Departure[]): Promise<void> {
    const { transport, roster, reports, member } = this.#c
    if (this.#unheard.has(sender) || !roster.get(sender)) return
    this.#unheard.add(sender)
    for (const departure of departures) {
      const { peer, signature } = departure
      if (!roster.get(peer) || roster.get(peer)?.gone) continue
      if (!(await isGenuineDeparture(transport, runId(this.#run), departure))) return
      roster.release(peer, { reason: 'left', signature })
      this.#c.writer.markDue()
      // One that still runs says so itself.
      if (!member.membership.get(peer)) member.membership.dismiss(peer)
      reports.publish()
    }
    this.#unheard.delete(sender)
  }
}
