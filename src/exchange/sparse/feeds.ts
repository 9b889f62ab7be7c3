import { discard } from '../../core/debug-log.ts'
import { lowerMedian, median } from '../../core/math/median.ts'
import { receiveMessage } from '../../network/messages.ts'
import { type Channel, type PeerId, receiveBytes } from '../../network/transport.ts'
import { ExchangeRefused, failureOf } from '../failure.ts'
import { LinkMeter, sendingRate, slowPaths } from './link-meter.ts'
import { ask, positionSchema, SILENCE_MS, sendUpdate, TAKEN, whileMoving } from './protocol.ts'
import type { SharedSum, SparseComponents } from './shared-sum.ts'
import type { StreamTally, Traffic } from './traffic.ts'
import type { SignedUpdate } from './update-store.ts'

/** Milliseconds until a failed stream is opened again. */
const RETRY_MS = { first: 250, most: 8000 }

/** The milliseconds between two questions to a site that takes merged updates, whether it still does. */
const MERGED_MS = 4000

/** The most unconfirmed updates that a path's meter tracks. A longer backlog says nothing about the link. */
const MOST_MEASURED = 1024

/**
 * The number of updates that may be unconfirmed on a new stream, unless the last one failed. Each confirmation allows
 * one more, as in TCP's slow start.
 */
const FIRST_WINDOW = 3

/**
 * The most sites to which a slow link sends an update at once. With more, the sends are staggered: a burst would
 * overflow the link's queue, and TCP takes seconds to recover.
 */
const AT_ONCE = 4

/** The longest backlog that is sent without asking whether the receiver holds a fork. */
const UNASKED_BACKLOG = 8

interface FeedsComponents extends SparseComponents {
  /** Asks a site whether stored updates can bring it and this one to the same model. */
  canMerge(site: PeerId, signal: AbortSignal): Promise<boolean>
}

/** The state of the delivery of this site's updates to one other site. */
interface Feed {
  over: AbortController
  /** The number of updates that the site has confirmed. */
  confirmed: number
  confirmedAt: number
  /** The number of streams in a row that have failed. */
  failures: number
  hasRefused: boolean
  /** Whether the site takes merged updates instead. Its link then limits nothing here. */
  takesMerged?: boolean | undefined
  meter?: LinkMeter | undefined
}

/**
 * Sends this site's sparse updates to every other site, in order, on one stream (a *feed*) each. It times the
 * confirmations, from which `Schedule` learns how much the links carry.
 */
export class Feeds {
  /** The bytes a millisecond that all paths together carried when they were last measured; undefined before that. */
  bytesPerMs: number | undefined
  readonly #c: FeedsComponents
  readonly #sum: SharedSum
  readonly #traffic: Traffic
  readonly #feeds = new Map<PeerId, Feed>()
  #latest = { at: 0, spreadMs: 0 }

  constructor(components: FeedsComponents, sum: SharedSum, traffic: Traffic) {
    this.#c = components
    this.#sum = sum
    this.#traffic = traffic
  }

  /** The feeds of the sites that take this site's updates. */
  get #direct(): Feed[] {
    return [...this.#feeds.values()].filter(({ takesMerged }) => !takesMerged)
  }

  /** Whether all sites that can be reached hold all of this site's updates. */
  get isDrained(): boolean {
    return this.#direct.every(feed => this.#backlogOf(feed) <= 0)
  }

  /** Whether a site that is present lacks more of this site's updates than are usually under way. */
  get hasBacklog(): boolean {
    return this.#direct.some(({ confirmed }) => this.#published - confirmed > UNASKED_BACKLOG)
  }

  /**
   * The most updates that a reachable site lacks. Sites that have stopped confirming are left out, since they must not
   * cost the others anything.
   */
  get usualBacklog(): number {
    const feeds = this.#direct
    const since = this.#c.clock.now() - SILENCE_MS / 4
    const moving = feeds.filter(
      feed => feed.confirmedAt > since || (feed.confirmedAt > 0 && feed.confirmed >= this.#published - 1),
    )
    return Math.max(0, ...(moving.length > 0 ? moving : feeds).map(feed => this.#backlogOf(feed)))
  }

  #backlogOf({ failures, confirmed }: Feed): number {
    return failures > 0 ? 0 : this.#published - confirmed
  }

  /** The share of this site's updates that some other site has confirmed. A lag of up to `FIRST_WINDOW` is ignored. */
  get confirmedShare(): number {
    const confirmed = Math.max(...this.#feeds.values().map(feed => feed.confirmed))
    return confirmed >= 0 && this.#published - confirmed > FIRST_WINDOW ? confirmed / this.#published : 1
  }

  /** The median round trip of the paths to the other sites. */
  get roundTripMs(): number {
    return lowerMedian([...this.#feeds.values()].flatMap(({ meter }) => meter?.roundTripMs ?? []))
  }

  /** The sites whose links are much slower than the rest, the slowest first. */
  get slow(): PeerId[] {
    const paths = [...this.#feeds].flatMap(([site, { meter }]) =>
      meter?.isMeasured ? { site, ms: Math.max(1, meter.ownDelayMs - this.#turnOf(site)) } : [],
    )
    return slowPaths(paths, this.#latest.spreadMs).map(({ site }) => site)
  }

  /** The bytes a millisecond that this site can send to each other site: see `sendingRate`. */
  get sendingRate(): number | undefined {
    return sendingRate(
      [...this.#feeds].flatMap(([site, { meter }]) => (meter?.isMeasured ? { meter, turnMs: this.#turnOf(site) } : [])),
    )
  }

  /** The site whose link limits the size of updates. If all paths are alike, it is this site. */
  get bottleneck(): PeerId {
    return this.slow[0] ?? this.#c.transport.id
  }

  /** The milliseconds that an update usually takes to arrive. */
  get transitMs(): number {
    return lowerMedian([...this.#feeds.values()].flatMap(({ meter }) => meter?.delayMs ?? [])) + this.roundTripMs / 2
  }

  /** Whether a site takes merged updates, and so none from this one. */
  takesMerged(site: PeerId): boolean {
    return this.#feeds.get(site)?.takesMerged ?? false
  }

  /** The sites that have refused this site's next update as too large. */
  get refusing(): PeerId[] {
    return [...this.#feeds].flatMap(([site, { hasRefused }]) => (hasRefused ? site : []))
  }

  /**
   * Returns the `LinkMeter.budget` of the slowest path, since each needs to carry every update, or undefined if no path is
   * measured.
   */
  budget(intervalMs: number, updates: number): number | undefined {
    const budgets = [...this.#feeds.values()].flatMap(({ meter }) => meter?.budget(intervalMs, updates) ?? [])
    return budgets.length > 0 ? Math.min(...budgets) : undefined
  }

  /** Returns the paths' spare capacity: 0 if updates fill some path, and 1 if none is known to be over half full. */
  headroom(intervalMs: number, updates: number): number {
    const growths = [...this.#feeds.values()].flatMap(({ meter }) => meter?.growth(intervalMs, updates) ?? [])
    return Math.max(0, Math.min(2, ...growths) - 1)
  }

  /** Whether all paths are known to have much room. */
  hasRoom(intervalMs: number): boolean {
    return this.#direct.every(({ meter }) => meter?.isMeasured && !meter.isBusy(intervalMs))
  }

  /** Whether updates queue up on most paths. One site that hangs must not stop those to the others. */
  isCongested(intervalMs: number): boolean {
    const now = this.#c.clock.now()
    const isQueued = ({ meter, confirmed, failures }: Feed): boolean =>
      meter?.isMeasured
        ? meter.isCongested(intervalMs, now)
        : failures === 0 && this.#published - confirmed >= FIRST_WINDOW
    return 2 * this.#direct.filter(isQueued).length > this.#direct.length
  }

  /** Whether this site's update with this number is still on its way to most sites. One that hangs does not count. */
  isInFlight(number: number): boolean {
    const feeds = this.#direct
    return 2 * feeds.filter(({ confirmed, failures }) => failures === 0 && confirmed <= number).length > feeds.length
  }

  /** Sets the sites to which updates are sent from now on. */
  follow(sites: readonly PeerId[]): void {
    for (const [site, { over }] of this.#feeds) {
      if (sites.includes(site)) continue
      over.abort('no longer followed')
      this.#feeds.delete(site)
    }
    for (const site of sites.filter(each => !this.#feeds.has(each))) {
      const feed = { over: new AbortController(), confirmed: 0, confirmedAt: -Infinity, failures: 0, hasRefused: false }
      this.#feeds.set(site, feed)
      // It throws only once the site has been dropped.
      this.#feedUntilStopped(site, feed).catch(discard('feeding sparse updates'))
    }
  }

  /** Records a new update of this site. @param spreadMs the time over which it may leave for the other sites */
  onPublished({ number, body }: SignedUpdate, spreadMs: number): void {
    this.#latest = { at: this.#c.clock.now(), spreadMs: this.#feeds.size > AT_ONCE ? spreadMs : 0 }
    for (const { meter, confirmed } of this.#feeds.values())
      if (number - confirmed < MOST_MEASURED) meter?.sent(number, body.length, this.#c.clock.now())
    const rates = this.#direct.flatMap(({ meter }) => meter?.bytesPerMs || [])
    if (rates.length > 0) this.bytesPerMs = rates.length * median(rates)
  }

  /**
   * The milliseconds after publishing at which an update leaves for a site. Each author begins with the site after it,
   * so that no receiver gets a burst either.
   */
  #turnOf(site: PeerId): number {
    const { id } = this.#c.transport
    const ring = [id, ...this.#feeds.keys()].sort()
    const place = (ring.indexOf(site) - ring.indexOf(id) - 1 + ring.length) % ring.length
    return (this.#latest.spreadMs * place) / Math.max(1, this.#feeds.size)
  }

  get #published(): number {
    return this.#sum.count(this.#sum.own.id)
  }

  async #feedUntilStopped(site: PeerId, feed: Feed): Promise<void> {
    const { signal } = feed.over
    while (!signal.aborted) {
      if (feed.confirmed >= this.#published) await this.#sum.changed.wait(SILENCE_MS, signal)
      else if (!(await this.#feed(site, feed)))
        await this.#c.clock.sleep(Math.min(RETRY_MS.most, RETRY_MS.first * 2 ** (feed.failures - 1)), signal)
      else if (feed.takesMerged) await this.#c.clock.sleep(MERGED_MS, signal)
    }
  }

  /** Opens one stream to a site, and sends updates until it ends. Returns false if the stream failed. */
  async #feed(site: PeerId, feed: Feed): Promise<boolean> {
    const { clock, run } = this.#c
    const { signal } = feed.over
    const { version, own } = this.#sum
    let tally: StreamTally | undefined
    try {
      await ask(
        this.#c,
        site,
        { type: 'feed', run, base: version.base, session: own.session, published: this.#published },
        signal,
        async channel => {
          tally = this.#traffic.open('initiator', channel)
          const began = clock.now()
          const { from, takesMerged } = await whileMoving(this.#c, channel, signal, inner =>
            receiveMessage(channel, positionSchema, inner),
          )
          feed.takesMerged = takesMerged
          if (takesMerged) return void Object.assign(feed, { meter: undefined, failures: 0 })
          // Some updates may have reached the receiver through other sites.
          for (let number = feed.confirmed; number < Math.min(from, this.#published); number++)
            feed.meter?.confirmed(number, clock.now())
          feed.confirmed = Math.min(from, this.#published)
          feed.meter ??= new LinkMeter(clock.now() - began)
          // One side of a fork gives its updates up, and a part of them would only harm the other's model.
          if (this.#published - feed.confirmed > UNASKED_BACKLOG && !(await this.#c.canMerge(site, signal)))
            throw new ExchangeRefused('too-stale')
          this.#measureBacklog(feed)
          await this.#stream(channel, feed, tally)
        },
      )
      return true
    } catch (error) {
      feed.meter = undefined
      feed.hasRefused = failureOf(error) === 'too-far'
      // A stream also breaks when a site leaves in order, and nothing is lost by that.
      if (!signal.aborted && (++feed.failures > 2 || feed.hasRefused)) {
        tally?.end('ok')
        this.#traffic.record('initiator', site, { outcome: failureOf(error) })
      }
      this.#sum.changed.notifyAll()
      return false
    } finally {
      tally?.end('ok')
    }
  }

  /** Tells a feed's meter of the updates that are older than its stream, since later ones have to wait for them. */
  #measureBacklog({ meter, confirmed }: Feed): void {
    const { own, store } = this.#sum
    for (let number = confirmed; number < Math.min(this.#published, confirmed + MOST_MEASURED); number++)
      meter?.sent(number, store.get(own.id, number)?.body.length ?? 1, this.#c.clock.now())
  }

  /**
   * Sends updates on a stream, a window ahead of their confirmations. It ends when it is idle for long, or when a
   * better path has opened.
   */
  async #stream(channel: Channel, feed: Feed, tally: StreamTally): Promise<void> {
    const { clock, transport } = this.#c
    const { own, store, changed } = this.#sum
    const { signal } = feed.over
    const path = transport.pathTo?.(channel.peer)
    let confirming = Promise.resolve()
    let hasFailed = false
    let window = feed.failures > 0 ? 1 : FIRST_WINDOW
    const confirm = async (number: number): Promise<void> => {
      const [answer] = await whileMoving(this.#c, channel, signal, inner => receiveBytes(channel, 1, inner))
      if (answer !== TAKEN) throw new ExchangeRefused('too-far')
      Object.assign(feed, { confirmed: number + 1, confirmedAt: clock.now(), failures: 0, hasRefused: false })
      window = Math.min(MOST_MEASURED, window + 1)
      tally.count({ log: own, number }, feed.meter?.confirmed(number, clock.now()))
      changed.notifyAll()
    }
    const fail = (): void => {
      hasFailed = true
      changed.notifyAll()
    }
    try {
      for (let [next, sentAt] = [feed.confirmed, clock.now()]; !hasFailed && !signal.aborted; ) {
        if (clock.now() - sentAt > SILENCE_MS / 2 || transport.pathTo?.(channel.peer) !== path) break
        if (next >= Math.min(this.#published, feed.confirmed + window)) {
          await changed.wait(SILENCE_MS / 4, signal)
          continue
        }
        const update = store.get(own.id, next++)
        if (!update) throw new ExchangeRefused('too-stale')
        const early = Math.floor(this.#latest.at + this.#turnOf(channel.peer) - clock.now())
        if (early > 0 && next === this.#published) await clock.sleep(early, signal)
        await whileMoving(this.#c, channel, signal, inner => sendUpdate(channel, update, inner))
        sentAt = clock.now()
        const { number } = update
        confirming = confirming.then(() => confirm(number))
        confirming.catch(fail)
        if (next < this.#published) await clock.turn()
      }
    } finally {
      await confirming // a refusal says more than the broken stream after it
    }
  }
}
