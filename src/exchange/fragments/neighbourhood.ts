import { discard } from '../../core/debug-log.ts'
import { asError, MurmurError } from '../../core/errors.ts'
import type { ExchangeFailure } from '../../core/events/telemetry.ts'
import { remember } from '../../core/math/remember.ts'
import { neighboursOf } from '../../core/mesh/neighbours.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import type { Channel, PeerId, TopicValidator } from '../../network/transport.ts'
import type { AveragerComponents } from '../averager.ts'
import { failureOf } from '../failure.ts'
import { LINK_PROTOCOL, Link, type LinkMessage } from './link.ts'
import { fragmentTopic, MOST_NEIGHBOURS } from './message.ts'

/**
 * A peer with at most this many others hears them all. Every neighbour costs a copy of each shard, in both directions.
 */
const ALL_HEARD = 7

/** Milliseconds before a link that has ended is opened again. */
const RETRY_MS = 1000

const OPEN_MS = 15_000

const MOST_REMEMBERED = 4096

/** Lists this peer's neighbours among a shard's other hosts. */
export type Graph = (hosts: readonly PeerId[]) => readonly PeerId[]

export interface NeighbourListener {
  /** Gets what a neighbour has published. */
  onFragment(link: Link, data: Uint8Array): ReturnType<TopicValidator>
  onMessage(link: Link, message: LinkMessage): void
  /** Called when a link has become ready, or an attempt to open one has failed. */
  onChange(): void
  onUnreachable(peer: PeerId, outcome: ExchangeFailure, ms: number): void
  onClosed(link: Link): void
}

/**
 * The peers whose topics this one subscribes to, and that subscribe to its own. It chooses them by the run's topology, or else about
 * log2(n) in a large swarm, and takes as many more that have chosen it, so that shards always travel both ways.
 */
export class Neighbourhood {
  readonly #c: AveragerComponents
  readonly #listener: NeighbourListener
  readonly #graph: Graph
  readonly #links = new Map<PeerId, { link: Link; isOwn: boolean }>()
  readonly #opening = new Set<PeerId>()
  readonly #retryAt = new Map<PeerId, number>()
  readonly #tasks = new Set<Promise<void>>()
  readonly #stopped = new AbortController()

  constructor(components: AveragerComponents, listener: NeighbourListener, graph?: Graph) {
    this.#graph = graph ?? (hosts => this.#nearest(hosts))
    this.#c = components
    this.#listener = listener
  }

  /** The neighbours that hear this peer and host the shard. */
  linksFor(shard: string): Link[] {
    const hosts = this.#c.partners(shard)
    return [...this.#links.values()].flatMap(({ link }) => (link.isReady && hosts.includes(link.peer) ? link : []))
  }

  /** Whether a link is about to become ready. */
  get isConnecting(): boolean {
    return this.#opening.size > 0 || this.#links.values().some(({ link }) => !link.isReady)
  }

  /** The neighbours that this peer would choose now. */
  get chosen(): ReadonlySet<PeerId> {
    return this.#choose().chosen
  }

  /**
   * Opens and ends links as peers come and go. Call it before each exchange.
   * @param former the neighbours before the topology's latest draw, if that was just made
   */
  refresh(former?: ReadonlySet<PeerId>): void {
    if (this.#stopped.signal.aborted) return
    const { partners, chosen } = this.#choose()
    // A link that an earlier draw has ended has not failed, and needs no rest.
    for (const peer of former ? chosen : []) if (this.#c.reputation.isProven(peer)) this.#retryAt.delete(peer)
    for (const [peer, { link, isOwn }] of this.#links) {
      if (partners.has(peer) && (chosen.has(peer) || !(isOwn || former?.has(peer)))) link.renew()
      else link.close(ended('is no longer a neighbour'))
    }
    for (const peer of chosen) {
      const isDue = (this.#retryAt.get(peer) ?? -Infinity) <= this.#c.clock.now()
      if (!isDue || this.#links.has(peer) || this.#opening.has(peer)) continue
      const task = this.#open(peer).finally(() => this.#tasks.delete(task))
      this.#tasks.add(task)
    }
  }

  /** Answers a peer that has chosen this one, for as long as the link lasts. */
  async answer(channel: Channel): Promise<void> {
    const { partners, chosen } = this.#choose()
    const guests = [...this.#links.keys()].filter(peer => !chosen.has(peer) && peer !== channel.peer)
    const hasRoom = chosen.has(channel.peer) || guests.length < Math.min(chosen.size, MOST_NEIGHBOURS - chosen.size)
    const isCrossing = this.#opening.has(channel.peer) && this.#c.transport.id < channel.peer
    if (partners.has(channel.peer) && hasRoom && !isCrossing) await this.#hold(channel, false)
    else channel.abort(ended('cannot be a neighbour now'))
  }

  /** Ends all links, and accepts no new ones. */
  leave(): void {
    this.#stopped.abort(ended('is left, because this peer is stopping'))
    for (const { link } of this.#links.values()) link.close(this.#stopped.signal.reason)
  }

  /** Resolves when the links that this peer opened have ended, after `leave`. */
  async ended(): Promise<void> {
    await Promise.all(this.#tasks)
  }

  #choose(): { partners: Set<PeerId>; chosen: Set<PeerId> } {
    const [all, chosen] = [new Set<PeerId>(), new Set<PeerId>()]
    for (const { name } of this.#c.shards) {
      const hosts = this.#c.partners(name)
      for (const peer of hosts) all.add(peer)
      for (const peer of this.#graph(hosts)) if (chosen.size < MOST_NEIGHBOURS) chosen.add(peer)
    }
    return { partners: all, chosen }
  }

  #nearest(hosts: readonly PeerId[]): readonly PeerId[] {
    const { reputation, transport } = this.#c
    // Peers that announce themselves and do nothing would else take the places of neighbours.
    const isPresent = (peer: PeerId): boolean => reputation.isProven(peer) || !reputation.isResting(peer)
    return neighboursOf(transport.id, hosts.length > ALL_HEARD ? hosts.filter(isPresent) : hosts, ALL_HEARD)
  }

  async #open(peer: PeerId): Promise<void> {
    const { clock, transport } = this.#c
    const began = clock.now()
    this.#opening.add(peer)
    const channel = await withDeadline(clock, OPEN_MS, 'a link to a neighbour', this.#stopped.signal, signal =>
      transport.open(peer, LINK_PROTOCOL.id, signal),
    ).catch(error => this.#onFailure(peer, error, clock.now() - began))
    this.#opening.delete(peer)
    if (channel) await this.#hold(channel, true)
    remember(this.#retryAt, peer, clock.now() + RETRY_MS, MOST_REMEMBERED)
    this.#listener.onChange()
  }

  #onFailure(peer: PeerId, error: unknown, ms: number): undefined {
    if (this.#stopped.signal.aborted) return
    this.#c.reputation.failed(peer, ms)
    this.#listener.onUnreachable(peer, failureOf(error), ms)
  }

  /** Subscribes to the neighbour's topic until the link ends. Where both peers have opened one, that of the lower id stays. */
  async #hold(channel: Channel, isOwn: boolean): Promise<void> {
    const [{ transport, clock, run }, { peer }] = [this.#c, channel]
    const former = this.#links.get(peer)
    const yields = former !== undefined && former.isOwn !== isOwn && isOwn !== transport.id < peer
    if (yields || this.#stopped.signal.aborted) return channel.abort(ended('has another link'))
    const link = new Link(channel, clock, run)
    this.#links.set(peer, { link, isOwn })
    former?.link.close(ended('has a new link'))
    const topic = fragmentTopic(run, peer)
    try {
      await transport.subscribe(topic, (from, data) =>
        from === peer && this.#links.get(peer)?.link === link ? this.#listener.onFragment(link, data) : 'ignore',
      )
      await link.listen({
        onReady: () => this.#listener.onChange(),
        onMessage: message => this.#listener.onMessage(link, message),
      })
    } catch (error) {
      link.close(asError(error))
      discard('the link to a neighbour')(error)
    }
    const isLatest = this.#links.get(peer)?.link === link
    if (isLatest) this.#links.delete(peer)
    this.#listener.onClosed(link)
    if (isLatest) await transport.unsubscribe?.(topic).catch(discard("leaving a neighbour's topic"))
  }
}

const ended = (why: string): MurmurError => new MurmurError({ code: 'CANCELLED', message: `The peer ${why}` })
