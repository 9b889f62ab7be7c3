import type { Clock } from '../../core/clock.ts'
import type { Roster, Site } from '../training/progress/roster.ts'
import type { ModelVersionTracker } from './model-version-tracker.ts'

/** Milliseconds in which the prevailing model spreads from neighbour to neighbour after a partition. */
const REJOINING_MS = 600_000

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
  readonly #lastAbsentAt = new WeakMap<Site, number>()
  #returnedAt = new Map<Site, number>()

  constructor(components: MajorityComponents, heartbeatMs: number) {
    this.#c = components
    this.#heartbeatMs = heartbeatMs
  }

  /** Call it after each heartbeat, while this site holds a model. */
  update(): void {
    const { clock, roster, history } = this.#c
    if (roster.isLarge) this.#readmit()
    const voters = roster.participants().filter(({ peer, gone }) => !gone && !history.isLeftBehind(peer))
    // One that is still awaited after this site's restart may be bringing a newer model.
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

  /** A site counts again once it is level with this one. In a large swarm only its neighbours find that out, so the others go by time. */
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
