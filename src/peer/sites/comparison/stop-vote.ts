import { isLeftOut } from '../../member/vitals.ts'
import type { Roster } from '../roster.ts'

/**
 * Lets users' loops stop early by their own rules. A site that stopped alone would be forgotten by the model, so all
 * train on until all have asked to stop.
 */
export class StopVote {
  readonly #onAgreed: () => void
  readonly #roster: Roster

  constructor(roster: Roster, onAgreed: () => void) {
    this.#onAgreed = onAgreed
    this.#roster = roster
  }

  /** Calls `onAgreed` if all other sites have asked to stop. Call it only once this site has asked too. */
  count(): void {
    const roster = this.#roster
    const voters = roster.sites.filter(
      site =>
        !site.hasFinished && !isLeftOut(site) && (roster.isPresent(site) || (site.hasParticipated && !site.isExcused)),
    )
    if (voters.every(({ report }) => report?.vitals?.wantsToStop)) this.#onAgreed()
  }
}
