import type { RunReport } from '../../../core/events/run-report.ts'
import { remember } from '../../../core/math/remember.ts'
import type { PeerId } from '../../../network/transport.ts'
import { MOST_SITES } from '../../../run/records/report-schema.ts'
import { mergeReports } from './build-report.ts'

/**
 * Merges the reports that sites hand to a keeper, the member that holds the model for absent sites. A site can write
 * any row into its report, so a row stays only if the keeper has met that site, or most reports list it.
 */
export class KnownRows {
  readonly #met = new Map<PeerId, true>()
  readonly #lists = new Map<PeerId, ReadonlySet<PeerId>>()

  meet(peer: PeerId): void {
    remember(this.#met, peer, true, 16 * MOST_SITES)
  }

  merge(held: RunReport | undefined, offered: RunReport, author: PeerId): RunReport {
    const list = (by: PeerId, { sites }: RunReport): void =>
      void remember(this.#lists, by, new Set(sites.map(({ id }) => id)), MOST_SITES)
    if (held?.model !== offered.model) this.#lists.clear()
    else if (this.#lists.size === 0) {
      // The held report is from before a restart, so the sites in it count as met.
      list('', held)
      for (const { id } of held.sites) this.meet(id)
    }
    this.meet(author)
    list(author, offered)
    const lists = [...this.#lists.values()]
    const isKnown = (id: PeerId): boolean =>
      this.#met.has(id) || 2 * lists.filter(each => each.has(id)).length > lists.length
    const known = (report: RunReport): RunReport => ({ ...report, sites: report.sites.filter(({ id }) => isKnown(id)) })
    return mergeReports(held && known(held), known(offered), author)
  }
}
