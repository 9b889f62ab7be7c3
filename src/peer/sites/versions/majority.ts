import type { Clock } from '../../../core/time/clock.ts'
import type { Roster, Site } from '../roster.ts'
import type { ModelVersionTracker } from './model-version-tracker.ts'

/** The milliseconds that the prevailing model gets to spread from neighbour to neighbour after a partition. */
const REJOINING_MS = 600_000

interface MajorityComponents {
  clock: Clock
  roster: Roster
  history: ModelVersionTracker
}

/**
 * Notes in the model's version which sites a majority has gone on without, so that what those train alone cannot
 * replace the majority's model. As in dynamic voting, such sites do not count towards the next majority, so a run that
 * has shrunk still has one.
 */
export class Majority {
  readonly #c: MajorityComponents
  readonly #heartbeatMs: number
  /** When this site noticed each absence. */
  #missedAt = new Map<Site, number>()
  readonly #lastAbsentAt = new WeakMap<Site, number>()
  #returnedAt = new Map<Site, number>()

  constructor(components: MajorityComponents, heartbeatMs: number) {
    this.#c = components
    this.#heartbeatMs = heartbeatMs
  }

  /**
   * Marks the absent sites that a majority has gone on without. Call it after each heartbeat, while this site holds a
   * model.
   */
  update(): void {
    const { clock, roster, history } = this.#c
    if (roster.isLarge) this.#readmit()
    const voters = roster.participants().filter(({ peer, gone }) => !gone && !history.isLeftBehind(peer))
    // A site that is still awaited after this site's restart is not absent: it may be bringing a newer model.
    const absent = voters.filter(site => !roster.isPresent(site) && (site.status || site.isExcused))
    this.#missedAt = new Map(absent.map(site => [site, this.#missedAt.get(site) ?? clock.now()]))
    for (const site of roster.isLarge ? absent : []) this.#lastAbsentAt.set(site, clock.now())
    for (const [{ peer }, missedAt] of this.#missedAt) {
      // A site that is cut off loses the others one by one, so only a later heartbeat shows who is still with it.
      const together = voters.filter(site => site.seenAt > missedAt + this.#heartbeatMs && !roster.isApart(site))
      // When a large swarm heals, the other side returns one by one too, and most of it is never compared with this site.
      const stayed = together.filter(site => (this.#lastAbsentAt.get(site) ?? -Infinity) < missedAt)
      if (2 * (stayed.length + 1) > voters.length + 1) history.setLeftBehind(peer, true)
    }
  }

  /**
   * Lets returned sites count again after `REJOINING_MS`. Normally a site counts again once its model is found level
   * with this one's, but in a large swarm only its neighbours compare with it.
   */
  #readmit(): void {
    const { clock, roster, history } = this.#c
    const back = roster.sites.filter(
      site => history.isLeftBehind(site.peer) && roster.isPresent(site) && !roster.isApart(site),
    )
    this.#returnedAt = new Map(back.map(site => [site, this.#returnedAt.get(site) ?? clock.now()]))
    for (const [{ peer }, at] of this.#returnedAt)
      if (clock.now() - at > REJOINING_MS) history.setLeftBehind(peer, false)
  }
}
