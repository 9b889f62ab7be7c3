import type { PeerId } from '../../network/transport.ts'
import type { SharedSum, SparseComponents } from './shared-sum.ts'

/** The milliseconds for which a missing site is expected back. */
export const ABSENCE_MS = 600_000

interface AbsencesComponents extends Pick<SparseComponents, 'clock' | 'sites' | 'contribution'> {
  sum: Pick<SharedSum, 'own' | 'count' | 'store'>
}

/**
 * Remembers the missing sites that may still get this site's updates, under `sparse` averaging. One is forgotten when it
 * has left the run, when the updates that it lacks are no longer stored, or after `ABSENCE_MS`.
 */
export class Absences {
  readonly #c: AbsencesComponents
  /** For each site that is present or expected: when it was last there, and this site's next update at that time. */
  readonly #seen = new Map<PeerId, { at: number; log: string; number: number }>()

  constructor(components: AbsencesComponents) {
    this.#c = components
  }

  /** The missing sites, if they are at least half of all. This site may then be the one that is cut off. */
  get outweighing(): PeerId[] {
    const present = new Set(this.#c.sites())
    const absent = [...this.#seen.keys()].filter(site => !present.has(site))
    return absent.length > present.size ? absent : []
  }

  /**
   * Call it after each step.
   * @returns whether this site has just stopped expecting a majority that could still fetch its updates
   */
  onStep(): boolean {
    const { clock, sites, sum, contribution } = this.#c
    const [now, { id }] = [clock.now(), sum.own]
    for (const site of sites()) this.#seen.set(site, { at: now, log: id, number: sum.count(id) })
    for (const [site, { at, log, number }] of this.#seen) {
      const isForked = log !== id || (number < sum.count(id) && !sum.store.get(id, number))
      if (at < now && (isForked || contribution?.hasLeft?.(site))) this.#seen.delete(site)
    }
    const isMinority = this.outweighing.length > sites().length + 1
    const overdue = [...this.#seen].filter(([, { at }]) => now > at + ABSENCE_MS)
    for (const [site] of overdue) this.#seen.delete(site)
    return isMinority && overdue.length > 0
  }
}
