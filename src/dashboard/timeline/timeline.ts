import { Semaphore } from '../../core/time/semaphore.ts'
import type { Alert } from '../api/alert.ts'
import type { Curves } from '../api/curves.ts'
import type { Exchange, ExchangePage } from '../api/exchange.ts'
import type { FeedEntry, FeedPage } from '../api/feed.ts'
import { CurveBuckets } from './curve-buckets.ts'
import { ExchangeReporters } from './exchange-reporters.ts'
import { exchangesSeen } from './exchange-seen.ts'
import { feedEntry } from './feed-entry.ts'
import { IncidentMarks } from './incident-marks.ts'
import { type Keyframe, Keyframes } from './keyframes.ts'
import type { Observation, ObservationLog } from './observation.ts'
import { PeerNames } from './peer-names.ts'
import { RingBuffer } from './ring-buffer.ts'
import { copySwarm, emptySwarm, lookAtAlerts, observe, type Swarm, type Touched } from './swarm-record.ts'

/** Receives what is added: changes, exchanges to show as pulses, and entries of the feed. */
export interface Follower extends Touched {
  exchange(exchange: Exchange): void
  entry(entry: FeedEntry): void
}

export interface TimelineInit {
  /** Weight between two snapshots of the state; see `Keyframes`. */
  keyframeEvery: number
  /** The alerts that stand at a moment. */
  alertsAt(swarm: Swarm, at: number): readonly Alert[]
}

/** Entries of the feed that are kept, those on exchanges apart: a bad link must not displace the rest. */
const MAX_ENTRIES = 8192
const MAX_EXCHANGE_ENTRIES = 2048
const MAX_RECENT = 4096

/** The most readers of the past at a time. With a thousand files, each takes some 50 MB. */
const MAX_READING = 2

/** A swarm's state at any moment that is still held, its curves and its feed, from its observations. */
export class Timeline<Position> {
  readonly #log: ObservationLog<Position>
  readonly #init: TimelineInit
  readonly #keyframes: Keyframes<Position>
  readonly #curves = new CurveBuckets()
  readonly #incidents = new IncidentMarks()
  readonly #followers = new Set<Follower>()
  readonly names: PeerNames = new PeerNames()
  readonly #reporters = new ExchangeReporters()
  readonly #reading = new Semaphore(MAX_READING)
  readonly #entries = new RingBuffer<FeedEntry>(MAX_ENTRIES)
  readonly #exchangeEntries = new RingBuffer<FeedEntry>(MAX_EXCHANGE_ENTRIES)
  /** The newest exchanges and entries, by the order in which they came. */
  readonly recent = { exchanges: new RingBuffer<Exchange>(MAX_RECENT), entries: new RingBuffer<FeedEntry>(MAX_RECENT) }
  /** The latest state. Changes as observations are added. */
  readonly head = emptySwarm()
  #from: number | undefined
  #to = 0
  #revision = 0
  #lastActive: number | undefined

  constructor(log: ObservationLog<Position>, init: TimelineInit) {
    this.#log = log
    this.#init = init
    this.#keyframes = new Keyframes<Position>({ every: init.keyframeEvery, usable: position => log.holds(position) })
  }

  /** The moments available; undefined before the first observation. */
  get range(): { from: number; to: number } | undefined {
    if (this.#from === undefined) return undefined
    return { from: this.#log.whole ? this.#from : (this.#keyframes.first()?.time ?? this.#to), to: this.#to }
  }

  /** The number of observations added so far. */
  get revision(): number {
    return this.#revision
  }

  /** When a peer last finished a step. */
  get lastActive(): number | undefined {
    return this.#lastActive
  }

  /** Adds the observations that the log holds up to a position. @param weight theirs, in the unit of `keyframeEvery` */
  add(observations: readonly Observation[], position: Position, weight: number): void {
    this.#revision += observations.length
    for (const observation of observations) {
      this.names.learn(observation)
      this.#reporters.note(observation)
      this.#from ??= observation.time
      this.#to = Math.max(this.#to, observation.time)
      if (observation.type === 'step') this.#lastActive = Math.max(this.#lastActive ?? 0, observation.time)
      this.#curves.add(observation)
      this.#incidents.add(observation)
      this.#apply(this.head, observation, this.#allFollowers)
    }
    this.#keyframes.offer(this.#to, position, this.head, weight)
  }

  /** Calls back until the returned function is called. */
  follow(follower: Follower): () => void {
    this.#followers.add(follower)
    return () => this.#followers.delete(follower)
  }

  /** A playback at a moment: its state is that after everything up to then. */
  async playback(at: number, signal: AbortSignal): Promise<Playback<Position>> {
    const start = this.#keyframes.before(at) ?? this.#beginning()
    const swarm = copySwarm(start.swarm)
    const apply = (observation: Observation, follower: Follower) => this.#apply(swarm, observation, follower)
    const playback = new Playback({ log: this.#log, reading: this.#reading, apply }, start, swarm)
    if (at >= start.time) await playback.advance(at, ignore, signal) // more may have happened in the same millisecond
    return playback
  }

  async exchanges(from: number, to: number, limit: number, signal: AbortSignal): Promise<ExchangePage> {
    const start = (this.#keyframes.before(from) ?? this.#beginning()).position
    const found = new RingBuffer<Exchange>(limit)
    await this.#reading.run(async () => {
      for await (const { observations } of this.#log.read(start, to, signal)) {
        for (const observation of observations) {
          if (observation.time <= from) continue
          for (const exchange of exchangesSeen(observation, this.#reporters)) found.push(exchange)
        }
      }
    }, signal)
    const exchanges = found.all()
    return { from, to, exchanges, omitted: found.next - exchanges.length }
  }

  feed(before: number, limit: number): FeedPage {
    const entries = [...this.#entries.all(), ...this.#exchangeEntries.all()]
      .filter(({ time }) => time <= before)
      .sort((one, other) => other.time - one.time)
    return { entries: entries.slice(0, limit), more: entries.length > limit }
  }

  curves(): Curves {
    const { all } = this.#incidents
    return { ...this.#curves.curves(), ...(all.length > 0 && { incidents: [...all] }) }
  }

  readonly #allFollowers: Follower = {
    peer: id => {
      for (const follower of this.#followers) follower.peer(id)
    },
    edge: id => {
      for (const follower of this.#followers) follower.edge(id)
    },
    forgotten: id => {
      for (const follower of this.#followers) follower.forgotten(id)
    },
    exchange: exchange => {
      this.recent.exchanges.push(exchange)
      for (const follower of this.#followers) follower.exchange(exchange)
    },
    entry: entry => {
      this.recent.entries.push(entry)
      const ring = entry.kind === 'exchange' ? this.#exchangeEntries : this.#entries
      ring.push(entry)
      for (const follower of this.#followers) follower.entry(entry)
    },
  }

  #apply(swarm: Swarm, observation: Observation, follower: Follower): void {
    lookAtAlerts(swarm, observation.time, this.#init.alertsAt)
    const before = swarm.peers.get(observation.by)
    observe(swarm, observation, follower)
    for (const exchange of exchangesSeen(observation, this.#reporters)) follower.exchange(exchange)
    const entry = feedEntry(observation, before, peer => this.names.nameOf(peer))
    if (entry) follower.entry(entry)
  }

  /** The earliest state held: the empty swarm, or the first snapshot once earlier observations were dropped. */
  #beginning(): Keyframe<Position> {
    const first = this.#log.whole ? undefined : this.#keyframes.first()
    return first ?? { swarm: emptySwarm(), position: this.#log.begin, time: Number.NEGATIVE_INFINITY }
  }
}

const ignore: Follower = { peer: () => {}, edge: () => {}, forgotten: () => {}, exchange: () => {}, entry: () => {} }

interface PlaybackComponents<Position> {
  log: ObservationLog<Position>
  reading: Semaphore
  apply(observation: Observation, follower: Follower): void
}

/** The state at a moment of the past, which can be advanced. */
export class Playback<Position> {
  readonly swarm: Swarm
  readonly #components: PlaybackComponents<Position>
  #position: Position
  #time: number

  constructor(components: PlaybackComponents<Position>, start: Keyframe<Position>, swarm: Swarm) {
    this.#components = components
    this.#position = start.position
    this.#time = start.time
    this.swarm = swarm
  }

  /** Goes on to a later moment. */
  async advance(to: number, follower: Follower, signal: AbortSignal): Promise<void> {
    const { log, reading, apply } = this.#components
    await reading.run(async () => {
      for await (const { observations, position } of log.read(this.#position, to, signal)) {
        for (const observation of observations) apply(observation, follower)
        this.#position = position
      }
    }, signal)
    this.#time = Math.max(this.#time, to)
  }
}
