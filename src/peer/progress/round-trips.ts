import { lowerMedian } from '../../core/math/median.ts'
import { SLOWER_LINK } from '../../core/mesh/hold-up.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { Site } from '../sites/roster.ts'

/** The milliseconds between two probes of a site, and below which a round trip holds nobody up. */
const MS = { every: 10_000, harmless: 500 }

interface RoundTripsComponents {
  clock: Pick<Clock, 'now'>
  /** Exchanges a small message with a site. Never rejects. */
  ask(peer: string): Promise<unknown>
}

/**
 * Finds a slow link under `sparse`, which has no exchanges to time. Whatever fills a link delays small messages too, so
 * that the other sites wait for news of a site that is not behind at all.
 */
export class RoundTrips {
  readonly #c: RoundTripsComponents
  /** For each site: when the latest probe began, its milliseconds once it is over, and those of the one before. */
  readonly #probes = new WeakMap<Site, { at: number; ms?: number; earlierMs: number }>()

  constructor(components: RoundTripsComponents) {
    this.#c = components
  }

  /** Probes those of these sites that are due, and returns the one whose round trips stand out, if any. */
  slowLink(sites: readonly Site[]): string | undefined {
    const times = sites.map(site => ({ peer: site.peer, ms: this.#probe(site) })).sort((a, b) => b.ms - a.ms)
    const usualMs = lowerMedian(times.map(({ ms }) => ms))
    return times[0] && times[0].ms > Math.max(MS.harmless, SLOWER_LINK * usualMs) ? times[0].peer : undefined
  }

  /** Returns the shorter of a site's two latest round trips, since one may have been unlucky. */
  #probe(site: Site): number {
    const { clock, ask } = this.#c
    let probe = this.#probes.get(site)
    if (!probe || (probe.ms !== undefined && clock.now() - probe.at >= MS.every)) {
      const next: NonNullable<typeof probe> = { at: clock.now(), earlierMs: probe?.ms ?? Infinity }
      void ask(site.peer).then(() => Object.assign(next, { ms: clock.now() - next.at }))
      this.#probes.set(site, next)
      probe = next
    }
    const { at, ms, earlierMs } = probe
    // A probe that is under way has taken at least its time so far.
    return Math.min(earlierMs, ms ?? (earlierMs < Infinity ? earlierMs : clock.now() - at))
  }
}
