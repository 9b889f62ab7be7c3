import { receiveMessage } from '../../network/messages.ts'
import type { Channel, PeerId } from '../../network/transport.ts'
import { ExchangeRefused, failureOf } from '../failure.ts'
import { LinkMeter } from './link-meter.ts'
import { ask, positionSchema, receiveBytes, SILENCE_MS, sendUpdate, TAKEN, whileMoving } from './protocol.ts'
import type { SharedSum, SparseComponents } from './shared-sum.ts'
import type { StreamTally, Traffic } from './traffic.ts'
import type { SignedUpdate } from './update-store.ts'

/** Milliseconds until a failed stream is opened again. */
const RETRY_MS = { first: 250, most: 8000 }

/** Updates that a receiver may lag, beyond which they say nothing about its link. */
const MOST_MEASURED = 1024

interface Feed {
  over: AbortController
  /** Updates that the site has confirmed. */
  confirmed: number
  /** In a row. */
  failures: number
  hasRefused: boolean
  meter?: LinkMeter | undefined
}

/** Sends this site's updates to every other site, in order, on one stream each. */
export class Feeds {
  readonly #c: SparseComponents
  readonly #sum: SharedSum
  readonly #traffic: Traffic
  readonly #feeds = new Map<PeerId, Feed>()

  constructor(components: SparseComponents, sum: SharedSum, traffic: Traffic) {
    this.#c = components
    this.#sum = sum
    this.#traffic = traffic
  }

  /** Whether all sites that can be reached hold all of this site's updates. */
  get isDrained(): boolean {
    return this.#feeds.values().every(({ confirmed, failures }) => failures > 0 || confirmed >= this.#published)
  }

  /** The sites that find its next update too large. */
  get refusing(): PeerId[] {
    return [...this.#feeds].flatMap(([site, { hasRefused }]) => (hasRefused ? site : []))
  }

  /** `LinkMeter.budget` of the slowest path: every site needs every update. Undefined if none is measured. */
  budget(intervalMs: number, updates: number): number | undefined {
    const budgets = [...this.#feeds.values()].flatMap(({ meter }) => meter?.budget(intervalMs, updates) ?? [])
    return budgets.length > 0 ? Math.min(...budgets) : undefined
  }

  /** Whether updates queue up on most paths. One site that hangs must not stop those to the others. */
  isCongested(intervalMs: number): boolean {
    const now = this.#c.clock.now()
    return (
      2 * [...this.#feeds.values()].filter(({ meter }) => meter?.isCongested(intervalMs, now)).length > this.#feeds.size
    )
  }

  /** From now on sends to these sites. */
  follow(sites: readonly PeerId[]): void {
    for (const [site, { over }] of this.#feeds) {
      if (sites.includes(site)) continue
      over.abort('no longer followed')
      this.#feeds.delete(site)
    }
    for (const site of sites.filter(each => !this.#feeds.has(each))) {
      const feed = { over: new AbortController(), confirmed: 0, failures: 0, hasRefused: false }
      this.#feeds.set(site, feed)
      this.#keepFeeding(site, feed).catch(() => {}) // no longer followed
    }
  }

  onPublished({ number, body }: SignedUpdate): void {
    for (const { meter, confirmed } of this.#feeds.values())
      if (number - confirmed < MOST_MEASURED) meter?.sent(number, body.length, this.#c.clock.now())
  }

  get #published(): number {
    return this.#sum.count(this.#sum.own.id)
  }

  async #keepFeeding(site: PeerId, feed: Feed): Promise<void> {
    const { signal } = feed.over
    while (!signal.aborted) {
      if (feed.confirmed >= this.#published) await this.#sum.news.next(SILENCE_MS, signal)
      else if (!(await this.#feed(site, feed)))
        await this.#c.clock.sleep(Math.min(RETRY_MS.most, RETRY_MS.first * 2 ** (feed.failures - 1)), signal)
    }
  }

  /** One stream. @returns false if it failed */
  async #feed(site: PeerId, feed: Feed): Promise<boolean> {
    const { clock, run } = this.#c
    const { signal } = feed.over
    const { version, own } = this.#sum
    let tally: StreamTally | undefined
    try {
      await ask(
        this.#c,
        site,
        { type: 'feed', run, base: version.base, session: own.session },
        signal,
        async channel => {
          tally = this.#traffic.open('initiator', channel)
          const began = clock.now()
          const { from } = await whileMoving(this.#c, channel, signal, inner =>
            receiveMessage(channel, positionSchema, inner),
          )
          // Some may have reached it through other sites.
          for (let number = feed.confirmed; number < Math.min(from, this.#published); number++)
            feed.meter?.confirmed(number, clock.now())
          feed.confirmed = Math.min(from, this.#published)
          feed.meter ??= new LinkMeter(clock.now() - began)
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
      this.#sum.news.announce()
      return false
    } finally {
      tally?.end('ok')
    }
  }

  /** Sends without waiting for confirmations. Ends when it is idle for long, or when a better path has opened. */
  async #stream(channel: Channel, feed: Feed, tally: StreamTally): Promise<void> {
    const { clock, transport } = this.#c
    const { own, store, news } = this.#sum
    const { signal } = feed.over
    const path = transport.pathTo?.(channel.peer)
    let confirming = Promise.resolve()
    let hasFailed = false
    const confirm = async (number: number): Promise<void> => {
      const [answer] = await whileMoving(this.#c, channel, signal, inner => receiveBytes(channel, 1, inner))
      if (answer !== TAKEN) throw new ExchangeRefused('too-far')
      Object.assign(feed, { confirmed: number + 1, failures: 0, hasRefused: false })
      tally.count({ log: own, number }, feed.meter?.confirmed(number, clock.now()))
      news.announce()
    }
    const fail = (): void => {
      hasFailed = true
      news.announce()
    }
    try {
      for (let [next, sentAt] = [feed.confirmed, clock.now()]; !hasFailed && !signal.aborted; ) {
        if (clock.now() - sentAt > SILENCE_MS / 2 || transport.pathTo?.(channel.peer) !== path) break
        if (next >= Math.min(this.#published, feed.confirmed + MOST_MEASURED)) {
          await news.next(SILENCE_MS / 4, signal)
          continue
        }
        const update = store.get(own.id, next++)
        if (!update) throw new ExchangeRefused('too-stale')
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
