import type { Clock } from '../../core/time/clock.ts'
import type { EventStream } from '../../http/event-stream.ts'
import type { RunInfo } from '../api/run.ts'
import type { StreamEvents } from '../api/stream.ts'
import { Changes, hasChanges } from '../view/changes.ts'
import type { RunView } from '../view/run-view.ts'
import { alertHistory, swarmState } from '../view/swarm-state.ts'
import { eventText } from './event-text.ts'

export interface LiveHubComponents {
  clock: Clock
  view: RunView
  /** A prefix of every message's id, because another server, or this one after a restart, numbers its messages anew. */
  session: string
}

/** Milliseconds between deltas; with many peers each delta costs more. */
const TICK_MS = 250
const SLOW_TICK_MS = 1000
const MANY_PEERS = 256

/** Milliseconds between messages that keep an idle connection open. */
const KEEP_ALIVE_MS = 15_000

/** How late a peer's records may be, milliseconds: peers write events to the disk in batches. */
const LATE_MS = 10_000

/** The most events in the last message. A page lists no more than these. */
const LAST_ENTRIES = 200

/** Sends what happens at the end of a run to all clients that follow it; each message is made once for all. */
export class LiveHub {
  readonly #clock: Clock
  readonly #view: RunView
  readonly #session: string
  readonly #streams = new Set<EventStream>()
  /** The clients that look at the past. They get nothing from here but the last message. */
  readonly #behind = new Set<EventStream>()
  #changes = new Changes()
  #unfollow: (() => void) | undefined
  #provisional = false
  #sentInfo = ''
  #keptAliveAt = 0

  constructor({ clock, view, session }: LiveHubComponents) {
    this.#clock = clock
    this.#view = view
    this.#session = session
  }

  /** Adds a client until it disconnects. @param since the id of the last message that it got, if it reconnects */
  join(stream: EventStream, since: string | undefined): void {
    if (stream.closed.aborted) return
    this.#behind.delete(stream)
    // The snapshot holds all changes up to now: the others get these first, so that no delta repeats them.
    if (this.#streams.size === 0) this.#begin()
    else this.#sendChanges()
    this.#streams.add(stream)
    stream.closed.addEventListener('abort', () => this.#leave(stream), { once: true })
    this.#sendSnapshot(stream, since)
  }

  /** Tells a client that is paused or replays how the run has ended, if this server ends with it. */
  awaitClosing(stream: EventStream): void {
    this.#behind.add(stream)
    stream.closed.addEventListener('abort', () => this.#behind.delete(stream), { once: true })
  }

  /** Sends deltas until the signal fires, and resolves once it has stopped. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      if (this.#streams.size > 0) this.#tick()
      this.#keepAlive()
      const many = this.#view.latest().swarm.peers.size > MANY_PEERS
      // The sleep rejects only when the signal fires, which ends this loop.
      await this.#clock.sleep(many ? SLOW_TICK_MS : TICK_MS, signal).catch(() => {})
    }
    // A command may stop right after its result, which open pages should still get.
    const { reopen, live } = this.#view.source
    if (reopen && !live) this.#sendClosing()
    else if (this.#streams.size > 0) this.#tick()
    for (const stream of [...this.#streams, ...this.#behind]) stream.end()
  }

  #sendClosing(): void {
    if (this.#streams.size + this.#behind.size === 0) return
    const { timeline } = this.#view.source
    const { swarm, at } = this.#view.latest()
    if (this.#streams.size > 0) this.#sendDelta()
    const closing = { run: this.#view.info(), curves: timeline.curves() }
    this.#broadcast(eventText('closing', closing, this.#id(at)))
    if (this.#behind.size === 0) return
    const context = this.#view.context()
    const last = {
      moment: swarmState(swarm, at, context),
      feed: timeline.feed(at, LAST_ENTRIES),
      alerts: alertHistory(swarm, at, context),
    }
    const text = eventText('closing', { ...closing, last }, this.#id(at))
    for (const stream of this.#behind) stream.sendLarge(text)
  }

  #leave(stream: EventStream): void {
    this.#streams.delete(stream)
    if (this.#streams.size === 0) this.#unfollow?.()
  }

  /** Follows from now on; what is indexed of the past is not sent as a change. */
  #begin(): void {
    const { source } = this.#view
    this.#unfollow?.()
    this.#provisional = source.provisional !== undefined
    this.#changes = new Changes()
    const { swarm, at } = this.#view.latest()
    this.#changes.take(swarm, at, this.#view.context())
    this.#unfollow = this.#provisional ? () => {} : source.timeline.follow(this.#changes)
    this.#sentInfo = infoText(this.#view.info())
  }

  #sendSnapshot(stream: EventStream, since: string | undefined): void {
    const { swarm, at } = this.#view.latest()
    const state = swarmState(swarm, at, this.#view.context())
    const snapshot = { run: this.#view.info(), state, missed: this.#missed(since) }
    stream.sendLarge(eventText('snapshot', snapshot, this.#id(at)))
  }

  #tick(): void {
    if (this.#provisional && !this.#view.source.provisional) {
      this.#begin()
      for (const stream of this.#streams) this.#sendSnapshot(stream, undefined)
      return
    }
    this.#sendChanges()
  }

  #keepAlive(): void {
    if (this.#clock.now() - this.#keptAliveAt < KEEP_ALIVE_MS) return
    this.#keptAliveAt = this.#clock.now()
    for (const stream of [...this.#streams, ...this.#behind]) stream.keepAlive()
  }

  /** Sends the delta, and only then the run's information, whose id says that all changes up to then were sent. */
  #sendChanges(): void {
    const at = this.#sendDelta()
    const info = this.#view.info()
    const text = infoText(info)
    if (text !== this.#sentInfo) this.#broadcast(eventText('run', info, this.#id(at)))
    this.#sentInfo = text
  }

  /** Sends what has changed, if anything. @returns the moment up to which the clients know all */
  #sendDelta(): number {
    const { swarm, at } = this.#view.latest()
    const delta = this.#changes.take(swarm, at, this.#view.context())
    if (hasChanges(delta)) this.#broadcast(eventText('delta', delta, this.#id(at)))
    return at
  }

  #broadcast(text: string): void {
    for (const stream of this.#streams) stream.sendText(text)
  }

  #id(at: number): string {
    const { exchanges, entries } = this.#view.source.timeline.recent
    return `${this.#session}.${exchanges.next}.${entries.next}.${Math.round(at)}`
  }

  #missed(since: string | undefined): StreamEvents['snapshot']['missed'] {
    const known = /^([0-9a-f]+)\.(\d+)\.(\d+)\.(\d+)$/.exec(since ?? '')
    if (!known) return { exchanges: [], entries: [] }
    const [, session, exchange, entry, time] = known
    const after = Number(time) - LATE_MS
    const { exchanges, entries } = this.#view.source.timeline.recent
    // Another server numbered its messages otherwise.
    const first = (number: string | undefined) => (session === this.#session ? Number(number) : 0)
    return {
      exchanges: exchanges.since(first(exchange)).filter(each => each.time >= after),
      entries: entries.since(first(entry)).filter(each => each.time >= after),
    }
  }
}

/** Serialises the run's information for comparison, without what moves with every delta. */
function infoText(info: RunInfo): string {
  return JSON.stringify({ ...info, to: null, lastActive: null, revision: null, indexed: Math.floor(info.indexed * 50) })
}
