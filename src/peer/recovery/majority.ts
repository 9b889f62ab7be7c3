import type { Clock } from '../../core/clock.ts'
import type { Roster, Site } from '../training/progress/roster.ts'
import type { ModelVersionTracker } from './model-version-tracker.ts'

interface MajorityComponents {
  clock: Clock
  roster: Roster
  history: ModelVersionTracker
}

/**
 * Notes in the model's version which sites a majority has gone on without. Those no longer count towards the next majority, as in
 * dynamic voting, so a run that has shrunk still has one.
 */
export class Majority {
  readonly #c: MajorityComponents
  readonly #heartbeatMs: number
  /** When this site noticed each absence. */
  #missedAt = new Map<Site, number>()

  constructor(components: MajorityComponents, heartbeatMs: number) {
    this.#c = components
    this.#heartbeatMs = heartbeatMs
  }

  /** Call it after each heartbeat, while this site holds a model. */
  update(): void {
    const { clock, roster, history } = this.#c
    const voters = roster
      .watched()
      .filter(({ peer, hasParticipated, gone }) => hasParticipated && !gone && !history.isLeftBehind(peer))
    // One that is still awaited after this site's restart may be bringing a newer model.
    const absent = voters.filter(site => !roster.isPresent(site) && (site.status || site.isExcused))
    this.#missedAt = new Map(absent.map(site => [site, this.#missedAt.get(site) ?? clock.now()]))
    for (const [{ peer }, missedAt] of this.#missedAt) {
      // A site that is cut off loses the others one by one, so only a later heartbeat shows who is still with it.
      const together = voters.filter(site => site.seenAt > missedAt + this.#heartbeatMs && !roster.isApart(site))
      if (2 * (together.length + 1) > voters.length + 1) history.setLeftBehind(peer, true)
    }
  }
}
