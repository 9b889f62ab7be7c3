import { type ConcernsEvent, type Telemetry, warn } from '../../../core/events/telemetry.ts'
import type { WarningReason } from '../../../core/events/warnings.ts'
import type { PeerId } from '../../../network/transport.ts'
import { CONCERNS, type Concern } from '../../member/vitals.ts'
import type { Roster, Site } from '../roster.ts'

const WORDS: Record<Concern, { reason: WarningReason; text: string }> = {
  skips: {
    reason: 'updates-skipped',
    text: 'the loop keeps skipping its updates, so it learns nothing: its loss or gradients overflow or are NaN. Try bfloat16 or a lower learning rate there, and check the data',
  },
  spike: {
    reason: 'loss-spike',
    text: 'the training loss has spiked, and has not recovered. Check learning rates and data',
  },
  answers: {
    reason: 'served-badly',
    text: 'the common model answers with labels that this site never uses. Compare how the sites spell their labels',
  },
  overfitting: {
    reason: 'overfitting',
    text: 'the model overfits: the validation loss has risen while the training loss fell. Train for fewer steps, stop early, or add data',
  },
  reload: {
    reason: 'reload-refused',
    text: 'the loop loaded other weights, which the other sites cannot follow, so it got the common model back. To return all sites to an earlier model, use `murmur rollback`',
  },
}

/** Describes a site's concern, in the same words at every site. */
const concernText = (name: string, concern: Concern): string => `At ${name}, ${WORDS[concern].text}`

interface ConcernsComponents {
  self: PeerId
  telemetry: Telemetry
  roster: Roster
  /** Sends this site's report to all others. */
  broadcast(): void
}

/**
 * Collects what sites have found wrong with the common model on their own data, and warns of it. Only a concern's name
 * is sent, and no site is left out because of one.
 */
export class Concerns {
  readonly #c: ConcernsComponents
  readonly #own = new Set<Concern>()
  /** The concerns of each site that have been warned of, so that one which comes and goes is told only once. */
  readonly #told = new WeakMap<Site | this, Set<Concern>>()

  constructor(components: ConcernsComponents) {
    this.#c = components
  }

  get own(): Concern[] | undefined {
    return this.#own.size > 0 ? [...this.#own] : undefined
  }

  /**
   * The concerns that hold at any site, the most specific first. A refused reload is omitted, because it has left no
   * trace in the model.
   */
  get standing(): ConcernsEvent['concerns'] {
    const { roster, self } = this.#c
    return CONCERNS.filter(each => each !== 'reload').flatMap(concern => {
      const others = roster.sites.filter(({ report, gone }) => !gone && report?.vitals?.concerns?.includes(concern))
      const peers = [...(this.#own.has(concern) ? [self] : []), ...others.map(({ peer }) => peer)]
      const names = peers.map(peer => roster.named(peer).name).sort()
      const message = concernText(names.slice(0, 4).join(' and '), concern)
      return names.length > 0 ? { reason: WORDS[concern].reason, message } : []
    })
  }

  /**
   * The advice for the run's result. Overfitting is left to the report: it is no fault of the ending, and must not hide
   * the remedy for one.
   */
  get remedy(): string | undefined {
    return this.standing.find(({ reason }) => reason !== 'overfitting')?.message
  }

  /** Sets whether a concern holds at this site, and tells the others of a change. */
  set(concern: Concern, holds: boolean): void {
    if (this.#own.has(concern) === holds) return
    if (holds) {
      this.#own.add(concern)
      this.#tell(this, this.#c.self, concern)
    } else this.#own.delete(concern)
    this.#c.broadcast()
  }

  onReport(site: Site): void {
    for (const concern of site.report?.vitals?.concerns ?? []) this.#tell(site, site.peer, concern)
  }

  #tell(key: Site | this, peer: PeerId, concern: Concern): void {
    const told = this.#told.get(key) ?? new Set()
    // All sites see a spike, and there may be several: `Incidents` warns once of each. It also warns of overfitting.
    if (told.has(concern) || concern === 'spike' || concern === 'overfitting') return
    this.#told.set(key, told.add(concern))
    warn(this.#c.telemetry, WORDS[concern].reason, concernText(this.#c.roster.named(peer).name, concern))
  }
}
