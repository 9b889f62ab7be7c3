import type { NamedSite } from '../../core/events/telemetry.ts'
import { lowerMedian } from '../../core/math/median.ts'
import { neighboursOf, SMALL_SWARM } from '../../core/mesh/neighbours.ts'
import { distinctName, PEER_ID } from '../../core/mesh/peer-name.ts'
import { splitIndexOf } from '../../core/model/shard-layout.ts'
import type { Clock } from '../../core/time/clock.ts'
import { Condition } from '../../core/time/condition.ts'
import { isEstablished, type Status } from '../../network/membership/status.ts'
import type { PeerId } from '../../network/transport.ts'
import type { KnownSite } from '../../run/checkpoint/saved-progress.ts'
import { MOST_LISTED, type SiteReport } from '../member/site-report.ts'

/**
 * The number of other sites up to which a site follows all. In a larger swarm it follows log2(n), and the pace reaches
 * it through them.
 */
const ALL_FOLLOWED = 8

/** What this site knows about another. */
export interface Site extends KnownSite {
  report?: SiteReport
  /** The site's latest heartbeat in this session. */
  status?: Status
  /** When the site was last there to train, on the local clock. */
  seenAt: number
  /**
   * While the site is away: when this one last saw it among the members. Its last heartbeat would not do, because
   * heartbeats may be minutes apart, and a machine that wakes from sleep has heard none.
   */
  awaySince?: number | undefined
  /** Whether the site has done more than send heartbeats: it has averaged with this one, or reported its progress. */
  hasParticipated: boolean
  /** Whether the peer hosts a later stage or slice. It then has no data, so it sets no pace and is never missing. */
  hostsLaterShard?: boolean
  /** The milliseconds that this site has waited for the other in all. */
  heldMs: number
}

interface Neighbourhood {
  followed: Site[]
  watched: Site[]
}

interface RosterInit {
  most: number
  known?: readonly KnownSite[] | undefined
  /** Whether the algorithm lets a site work with few others. @default false */
  gossips?: boolean
}

interface RosterComponents {
  self: PeerId
  /** This site's name. */
  name?: string | undefined
  clock: Clock
  isLive(peer: PeerId): boolean
  isProven(peer: PeerId): boolean
  /** Whether a peer holds another version of the model. @default none does */
  isApart?(peer: PeerId): boolean
  /** Whether a peer's version has been compared with this site's yet. @default it has */
  isCompared?(peer: PeerId): boolean
}

/**
 * The other sites of a run, with their progress. Unlike membership, the roster remembers sites that are gone, since the
 * model still needs their data.
 */
export class Roster {
  readonly changed: Condition
  readonly #c: RosterComponents
  readonly #most: number
  readonly #gossips: boolean
  #near: Neighbourhood | undefined
  readonly #sites = new Map<PeerId, Site>()

  constructor(components: RosterComponents, { most, known = [], gossips = false }: RosterInit) {
    this.#c = components
    this.#most = most
    this.#gossips = gossips
    this.changed = new Condition(components.clock)
    const now = components.clock.now()
    for (const site of known)
      this.#sites.set(site.peer, { ...site, seenAt: now, awaySince: now, hasParticipated: true, heldMs: 0 })
  }

  get sites(): Site[] {
    return [...this.#sites.values()]
  }

  /** The sites without the hosts of later stages and slices. */
  get withData(): Site[] {
    return this.sites.filter(site => !site.hostsLaterShard)
  }

  get(peer: PeerId): Site | undefined {
    return this.#sites.get(peer)
  }

  /** Returns the name to show for a site, which may be this one. Equal names are made distinct. */
  named(peer: PeerId): NamedSite {
    const name = peer === this.#c.self ? this.#c.name : this.get(peer)?.name
    if (!name) return { peer, name: PEER_ID.test(peer) ? peer.slice(-6) : peer }
    const all = [{ peer: this.#c.self, name: this.#c.name }, ...this.#sites.values()]
    return {
      peer,
      name: all.some(other => other.name === name && other.peer !== peer) ? distinctName(name, peer) : name,
    }
  }

  /** Marks a site as gone for good, so that it is not waited for any more. */
  release(peer: PeerId, gone: NonNullable<Site['gone']>): void {
    const site = this.#sites.get(peer)
    if (site) Object.assign(site, { gone, isExcused: true })
    this.changed.notifyAll()
  }

  /**
   * Returns what this site tells the others about the sites that it goes on without. A removal travels in the list of
   * revocations instead. A report that overtook that list would make the removed site look late.
   */
  absences(): Pick<SiteReport, 'dropped' | 'departures'> {
    const out = (this.isLarge ? this.watched() : this.sites)
      .filter(site => site.isExcused && !this.isPresent(site) && site.gone?.reason !== 'removed')
      .slice(-MOST_LISTED)
    if (out.length === 0) return {}
    return {
      dropped: out.map(({ peer }) => peer),
      departures: out.flatMap(({ peer, gone }) =>
        gone?.signature === undefined ? [] : { peer, signature: gone.signature },
      ),
    }
  }

  /** Stores a heartbeat, and returns whether the site is new or in another state. */
  onStatus(peer: PeerId, status: Status): boolean {
    const site = this.#sites.get(peer) ?? (status.state === 'serving' ? undefined : this.#add(peer))
    if (!site) return false
    const isNews = site.status?.state !== status.state
    if (site.status && site.status.startedAt !== status.startedAt) delete site.report?.result
    site.status = status
    if (this.isPresent(site)) site.awaySince = undefined
    else this.onAbsent(peer)
    if (status.shards[0]) site.hostsLaterShard = Boolean(splitIndexOf(status.shards[0]))
    site.name = status.name ?? ''
    site.hasParticipated ||= this.#c.isProven(peer)
    if (status.state === 'training' || status.state === 'lingering') {
      site.hasFinished = status.state === 'lingering'
      site.seenAt = this.#c.clock.now()
    }
    if (isNews && (!this.isLarge || site.hasParticipated)) this.changed.notifyAll()
    return isNews
  }

  /** Starts the time of a site's absence, unless that is running already. */
  onAbsent(peer: PeerId): void {
    const site = this.#sites.get(peer)
    if (site) site.awaySince ??= this.#c.clock.now()
  }

  onReport(peer: PeerId, report: SiteReport): void {
    const site = this.#sites.get(peer)
    if (!site || report.departures?.some(each => each.peer === peer)) return
    site.report = report
    if (report.progress) site.done = report.progress.done
    site.hasParticipated ||= report.progress !== undefined
    this.changed.notifyAll()
  }

  /** Whether a site is live and holds the swarm's parameters. */
  isPresent({ peer, status, gone }: Site): boolean {
    return !gone && status !== undefined && isEstablished(status) && this.#c.isLive(peer)
  }

  isApart({ peer }: Site): boolean {
    return this.#c.isApart?.(peer) ?? false
  }

  /** The number of hops over which the pace is passed on from site to site. Leads add up that many times. */
  get hops(): number {
    return this.#sites.size > ALL_FOLLOWED ? Math.log2(this.#sites.size) : 1
  }

  /** Returns the present sites whose progress this one follows. */
  followed(): Site[] {
    if (this.isLarge) return this.#neighbourhood().followed.filter(site => this.isPresent(site))
    return this.#neighbours(site => this.isPresent(site))
  }

  /** Returns the sites that this one waits for, present or not. */
  watched(): readonly Site[] {
    return this.isLarge ? this.#neighbourhood().watched : this.withData
  }

  /**
   * Returns the sites whose absence this one records. In a large swarm that includes those known only by heartbeats,
   * because its neighbours alone would not show which side of a partition is the larger.
   */
  participants(): Site[] {
    const { isLarge } = this
    return this.withData.filter(site => site.hasParticipated || (isLarge && site.status !== undefined))
  }

  /** Whether the swarm is so large that this site deals only with its neighbours. */
  get isLarge(): boolean {
    return this.#gossips && this.#sites.size > SMALL_SWARM
  }

  /** Drops the cached neighbours, so that they are found anew when next needed. */
  forgetNeighbours(): void {
    this.#near = undefined
  }

  #neighbourhood(): Neighbourhood {
    if (this.#near) return this.#near
    const followed = this.#neighbours(site => this.isPresent(site))
    const watched = [
      ...new Set([...followed, ...this.#neighbours(site => site.hasParticipated || this.isPresent(site))]),
    ]
    this.#near = { followed, watched }
    return this.#near
  }

  #neighbours(among: (site: Site) => boolean): Site[] {
    const peers = this.withData.filter(among).map(({ peer }) => peer)
    return neighboursOf(this.#c.self, peers, ALL_FOLLOWED).map(peer => this.#sites.get(peer)!)
  }

  /**
   * Returns the share of the run that the other sites have reached. It is the lower median, so half of them cannot
   * raise it by lying.
   * @param counts which sites count. By default, all do.
   */
  front(counts = (_: Site): boolean => true): number {
    return lowerMedian(
      this.followed()
        .filter(site => this.#c.isCompared?.(site.peer) !== false && !this.isApart(site) && counts(site))
        .flatMap(({ report, done }) => (report?.progress ? ((report.isOrdered ? report.stoppedAt : done) ?? []) : 0)),
    )
  }

  save(): KnownSite[] {
    return this.withData
      .filter(({ hasParticipated, gone }) => hasParticipated || gone)
      .map(({ peer, name, done, hasFinished, isExcused, gone }) => ({
        peer,
        name,
        done,
        hasFinished,
        isExcused,
        gone,
      }))
  }

  #add(peer: PeerId): Site | undefined {
    if (this.#sites.size >= this.#most) {
      const gone = this.sites.find(site => !this.#c.isLive(site.peer) && (!site.hasParticipated || site.isExcused))
      if (!gone) return undefined
      this.#sites.delete(gone.peer)
    }
    const seenAt = this.#c.clock.now()
    const site = { peer, name: '', hasFinished: false, isExcused: false, seenAt, hasParticipated: false, heldMs: 0 }
    this.#sites.set(peer, site)
    return site
  }
}
