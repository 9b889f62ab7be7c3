import { DELIVERY_RENEWAL_MS, type Delivery, type SiteDelivery } from '../../core/events/delivery.ts'
import type { Telemetry } from '../../core/events/telemetry.ts'
import { MOSTLY } from '../../core/mesh/margins.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { PeerId } from '../../network/transport.ts'
import { deliverySchema } from '../../run/records/report-schema.ts'
import type { Roster, Site } from '../sites/roster.ts'

/**
 * The delivered share below which delivery is low during training, once `afterSteps` are made. It is less than at the
 * end, since delivery lags while a site trains, and most of all in its first steps.
 */
const LOW = { meanwhile: 0.25, afterSteps: 100 }

interface DeliveriesComponents {
  self: PeerId
  clock: Pick<Clock, 'now'>
  telemetry: Telemetry
  roster: Roster
  measure(): Delivery | undefined
  publish(): void
  /** Exchanges reports with a site, without waiting. */
  ask(peer: PeerId): void
}

/** Records how each site's changes reach the shared model under `sparse`. */
export class Deliveries {
  /** This site's delivery. It is rounded and seldom renewed, so that reports stay short and alike. */
  own: SiteDelivery | undefined
  readonly #c: DeliveriesComponents
  readonly #recorded = new WeakMap<Site, { at: number; text: string }>()
  readonly #contactAt = new WeakMap<Site, number>()
  #steps = 0
  #renewedAt = -Infinity

  constructor(components: DeliveriesComponents) {
    this.#c = components
  }

  /** Whether the site has made enough steps for its delivery to be judged. */
  get isSettled(): boolean {
    return this.own !== undefined && this.#steps >= LOW.afterSteps
  }

  onStep(): void {
    this.#steps++
    if (this.#c.clock.now() - this.#renewedAt < DELIVERY_RENEWAL_MS) return
    if (this.#renew(this.#steps >= LOW.afterSteps ? LOW.meanwhile : 0)) this.#askLongestUnheard()
  }

  /** Measures the delivery a last time. Call it after the site has sent its final updates. */
  onFlushed(): void {
    this.#renew(1 - MOSTLY)
  }

  onReport(peer: PeerId): void {
    const site = this.#c.roster.get(peer)
    if (!site) return
    const now = this.#c.clock.now()
    this.#contactAt.set(site, now)
    // A site must not be able to fill this one's log.
    if (now - (this.#recorded.get(site)?.at ?? -Infinity) >= DELIVERY_RENEWAL_MS / 2) this.#record(site)
  }

  /** Records all sites' deliveries. Call it when the others have sent their last reports. */
  conclude(): void {
    for (const site of this.#c.roster.sites) this.#record(site)
  }

  /**
   * Measures and publishes this site's delivery.
   * @param least the delivered share below which it is marked as low
   * @returns false if there is nothing to tell yet
   */
  #renew(least: number): boolean {
    const { measure, clock, telemetry, self, publish } = this.#c
    const exact = measure()
    const own = exact && deliverySchema.safeParse({ ...rounded(exact), isLow: exact.delivered < least }).data
    // After a rollback or a fetched model the measurement begins anew, and lags as at the start.
    if (!own && this.own) this.#steps = 0
    if (!own) return false
    this.own = own
    this.#renewedAt = clock.now()
    telemetry.record({ type: 'delivery', peer: self, delivery: own })
    publish()
    return true
  }

  #record(site: Site): void {
    const delivery = site.report?.delivery
    const text = JSON.stringify(delivery)
    if (!delivery || text === this.#recorded.get(site)?.text) return
    this.#recorded.set(site, { at: this.#c.clock.now(), text })
    this.#c.telemetry.record({ type: 'delivery', peer: site.peer, delivery })
  }

  /**
   * Asks the site that has been silent longest for its report. A site of a large swarm follows the reports of few
   * others, and one that trains freely follows none.
   */
  #askLongestUnheard(): void {
    const { roster, clock, ask } = this.#c
    const at = (site: Site): number => this.#contactAt.get(site) ?? Number.MIN_SAFE_INTEGER
    const [site] = roster.sites.filter(each => roster.isPresent(each)).sort((a, b) => at(a) - at(b))
    if (!site || clock.now() - at(site) < DELIVERY_RENEWAL_MS) return
    this.#contactAt.set(site, clock.now())
    ask(site.peer)
  }
}

function rounded({ density, period, delivered, lateSteps, ...limit }: Delivery): Delivery {
  return {
    density: Number(density.toPrecision(2)),
    period: Number(period.toPrecision(3)),
    // The share is rounded down, so that 100% means all, and a share that is too low never reads as 50%.
    delivered: Math.max(0, Math.floor(100 * delivered + 1e-6) / 100),
    ...(lateSteps !== undefined && { lateSteps: Number(lateSteps.toPrecision(2)) }),
    ...limit,
  }
}
