import type { Roster } from '../progress/roster.ts'
import { isLeftOut } from './vitals.ts'

/** Early stopping by each loop's own rule. A site that stopped alone would be forgotten, so all train on until all have asked. */
export class StopVote {
  readonly #onAgreed: () => void
  readonly #roster: Roster

  constructor(roster: Roster, onAgreed: () => void) {
    this.#onAgreed = onAgreed
    this.#roster = roster
  }

  /** Call it only once this site has asked. */
  count(): void {
    const roster = this.#roster
    const voters = roster.sites.filter(
      site =>
        !site.hasFinished && !isLeftOut(site) && (roster.isPresent(site) || (site.hasParticipated && !site.isExcused)),
    )
    if (voters.every(({ report }) => report?.vitals?.wantsToStop)) this.#onAgreed()
  }
}
