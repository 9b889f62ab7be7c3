import type { Exchange } from '../api/exchange.ts'
import { api } from './api-client.ts'
import { usualSpeed } from './replay-speed.ts'
import { openStream } from './state-stream.ts'
import {
  addEntries,
  addExchanges,
  applyDelta,
  applyRun,
  applyState,
  emptyModel,
  forgetPassing,
  type SwarmModel,
} from './swarm-model.ts'

/** `following`: the live end. `playing`: from some moment. `paused`: at one. */
export type Phase = 'following' | 'playing' | 'paused'

export type Connection = 'connecting' | 'open' | 'lost'

export interface PlayerEvents {
  changed(model: SwarmModel): void
  /** Exchanges that ended just now, and the milliseconds on screen in which they did. */
  exchanged(exchanges: readonly Exchange[], spanMs: number): void
  phase(phase: Phase): void
  connection(connection: Connection): void
  /** What went wrong for good, or undefined once it is well again. */
  problem(message: string | undefined): void
}

const FEED_LENGTH = 200
/** How far back the latest exchange of a pair is looked for, at a moment that was sought. */
const RECENT_MS = 60_000
const WATCH_MS = 2000
/** How soon to ask again, in milliseconds, until the beginning of large records is read. */
const FIRST_WATCH_MS = 100
/** The replay of a live run has caught up once it is less than this far behind the end. */
const CAUGHT_UP_MS = 1500
/** Deltas come this often, or less often with many peers. */
const DELTA_MS = { least: 250, most: 1000 }
/** Exchanges of a time without connection that are shown once there is one again, and in how many milliseconds. */
const MISSED = { most: 256, ms: 1000 }

/** Follows, replays or seeks in a run, and so brings the page's model to the moment to be shown. */
export class Player {
  readonly #events: PlayerEvents
  model: SwarmModel = emptyModel
  phase: Phase = 'paused'
  /** The replay's speed, as a multiple of real time. Until one is chosen, a whole run takes up to a minute. */
  speed = 1
  #speedChosen = false
  #stream: { close(): void } | undefined
  #watch: number | undefined
  /** Ends the questions asked for the moment before. */
  #asking = new AbortController()
  /** The moment still to be loaded; the latest request wins. */
  #wanted: number | undefined
  #loading = false
  /** Whether the moment shown comes from the newest records alone. It is requested again once all are read. */
  #partial = false
  #opened = false

  constructor(events: PlayerEvents) {
    this.#events = events
  }

  /** Shows a moment; without one follows a live run, and shows how one that is over has ended. */
  open(at: number | undefined): void {
    this.#close()
    this.#wanted = at
    this.#opened = false
    this.#setPhase('paused')
    this.#watchRun()
  }

  follow(): void {
    this.#open({}, 'following')
  }

  play(): void {
    const { run } = this.model
    const time = this.#wanted ?? this.model.time
    if (this.phase !== 'paused' || !run) return
    const atEnd = time === undefined || run.to === null || time >= run.to - 1
    const at = atEnd ? run.from : time
    if (at === null || (atEnd && run.mode === 'live')) this.follow()
    else this.#open({ at, speed: this.speed }, 'playing', atEnd)
  }

  pause(): void {
    if (this.phase === 'paused') return
    this.#close()
    this.#setPhase('paused')
    this.#watchRun()
  }

  /** Goes to a moment and stays there. */
  seek(at: number): void {
    this.pause()
    this.#wanted = at
    if (!this.#loading) void this.#load()
  }

  setSpeed(speed: number): void {
    this.speed = speed
    this.#speedChosen = true
    if (this.phase === 'playing' && this.model.time !== undefined) {
      this.#open({ at: this.model.time, speed }, 'playing')
    }
  }

  #open(init: { at?: number; speed?: number }, phase: Phase, anew = false): void {
    this.#close()
    this.#wanted = undefined
    this.#partial = false
    this.#events.problem(undefined)
    if (anew) this.model = forgetPassing(this.model)
    this.#setPhase(phase)
    this.#stream = openStream(init, {
      snapshot: ({ run, state, missed }) => {
        this.#opened = true
        this.#set(
          addEntries(addExchanges(applyRun(applyState(this.model, state), run), missed.exchanges), missed.entries),
        )
        const latest = missed.exchanges.slice(-MISSED.most)
        if (latest.length > 0) this.#events.exchanged(latest, MISSED.ms)
        void this.#loadFeed(state.time)
      },
      delta: delta => {
        const passed = delta.time - (this.model.time ?? delta.time)
        this.#set(applyDelta(this.model, delta))
        if (delta.exchanges.length > 0) this.#events.exchanged(delta.exchanges, this.#shownIn(passed))
        this.#noteCaughtUp(delta.time)
      },
      run: run => this.#set(applyRun(this.model, run)),
      end: () => this.pause(),
      connection: state => this.#events.connection(state),
    })
  }

  #close(): void {
    this.#stream?.close()
    this.#stream = undefined
    clearTimeout(this.#watch)
    this.#asking.abort()
    this.#asking = new AbortController()
    this.#loading = false
  }

  /** Milliseconds on screen of a stretch of the run. */
  #shownIn(passed: number): number {
    const ms = this.phase === 'playing' ? passed / this.speed : passed
    return Math.min(DELTA_MS.most, Math.max(DELTA_MS.least, ms))
  }

  #noteCaughtUp(time: number): void {
    const { run } = this.model
    if (this.phase !== 'playing' || run?.mode !== 'live' || run.to === null) return
    if (time >= Math.max(run.to, Date.now() - 10 * CAUGHT_UP_MS) - CAUGHT_UP_MS) this.#setPhase('following')
  }

  /** Polls the run's information while no stream is open, which also tells whether the server is still there. */
  #watchRun(): void {
    clearTimeout(this.#watch)
    const { signal } = this.#asking
    const again = (ms = WATCH_MS) => {
      if (!signal.aborted) this.#watch = window.setTimeout(() => this.#watchRun(), ms)
    }
    api.run(signal).then(
      run => {
        if (signal.aborted) return
        this.#events.connection('open')
        this.#set(applyRun(this.model, run))
        if (!this.#speedChosen) this.speed = usualSpeed(run.from ?? 0, run.to ?? 0)
        if (this.#partial && run.indexed === 1) this.#wanted ??= this.model.time
        // The newest part of large records is read first: where the run begins is known after that.
        if (!this.#opened && run.mode === 'replay' && run.indexed === 0) return again(FIRST_WATCH_MS)
        if (!this.#opened) this.#begin()
        else if (this.#wanted !== undefined && !this.#loading) void this.#load()
        if (this.phase === 'paused') again()
      },
      () => {
        if (signal.aborted) return
        this.#events.connection('lost')
        again()
      },
    )
  }

  #begin(): void {
    this.#opened = true
    const { run } = this.model
    if (this.#wanted !== undefined) this.seek(this.#wanted)
    else if (run?.mode === 'replay' && run.to !== null) this.seek(run.to)
    else this.follow()
  }

  async #load(): Promise<void> {
    this.#loading = true
    const { signal } = this.#asking
    try {
      while (this.#wanted !== undefined && !signal.aborted) {
        const at = this.#wanted
        const whole = this.model.run?.indexed === 1
        const [state, feed] = await Promise.all([api.state(at, signal), api.events(at + 1, FEED_LENGTH, signal)])
        if (signal.aborted) return
        if (this.#wanted === at) this.#wanted = undefined
        this.#partial = !whole
        this.#set(addEntries(applyState(forgetPassing(this.model), state), feed.entries))
        this.#events.problem(undefined)
        // Single exchanges are looked up in the records: that takes longer, and waits until they are indexed.
        if (!whole || this.#wanted !== undefined) continue
        const { exchanges } = await api.exchanges(at - RECENT_MS, at, signal)
        if (!signal.aborted) this.#set(addExchanges(this.model, exchanges))
      }
    } catch (error) {
      if (!signal.aborted) this.#events.problem(error instanceof Error ? error.message : String(error))
    } finally {
      if (!signal.aborted) this.#loading = false
    }
  }

  async #loadFeed(before: number): Promise<void> {
    const { signal } = this.#asking
    try {
      const { entries } = await api.events(before + 1, FEED_LENGTH, signal)
      if (!signal.aborted) this.#set(addEntries(this.model, entries))
    } catch {
      // The stream shows whether the server answers; new entries come with it.
    }
  }

  #set(model: SwarmModel): void {
    this.model = model
    this.#events.changed(model)
  }

  #setPhase(phase: Phase): void {
    this.phase = phase
    this.#events.phase(phase)
  }
}
