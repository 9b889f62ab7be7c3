import { isErrorCode } from '../../core/errors.ts'
import { warn } from '../../core/events/telemetry.ts'
import type { PeerId } from '../../network/transport.ts'
import { directionsLength } from './directions.ts'
import type { Feeds } from './feeds.ts'
import type { SparseState } from './inbox.ts'
import { sumsLength } from './moment-sums.ts'
import { OwnChange } from './own-change.ts'
import type { Range } from './ranges.ts'
import type { SparseComponents } from './shared-sum.ts'

/**
 * How long a rebase waits for the other sites' updates of the same range: up to `inFlight` intervals between two updates
 * while the site's own is under way, and then up to `steps`.
 */
const DELAY = { inFlight: 12, steps: 2 }

/**
 * When an update also carries *notes*: the means of the second moments, and the leading directions. Notes may take
 * `share` of a range's bytes, or at first the multiple `first`, and come at least `steps` apart. In a range of over
 * `long` values they double the cost, so they come `longSteps` apart. An adapter's notes have no directions: those of
 * its thin matrices would take as many bytes as several updates on a slow link, so each site finds its own.
 */
const NOTES = { share: 1 / 4, first: 4, steps: 4, long: 2 ** 19, longSteps: 40 }

/** The pending updates of a range, for each site, beyond which they are applied before the range's turn. */
const BACKLOG = 2

/** The multiple of `BACKLOG` beyond which the shared model takes them without the trainer, which seems to pause. */
const PAUSED = 2

/**
 * Publishes a site's training under `sparse` averaging, while that training goes on. It takes the ranges of the
 * parameters in the order that `Schedule` gives, and sends an update of each. When the other sites' updates of the
 * range have come, it *rebases* the range: it moves the trainer onto the shared model.
 */
export class Publisher {
  /** The number of local steps finished. */
  step = 0
  readonly #c: SparseComponents & SparseState & { feeds: Feeds }
  readonly #change: OwnChange
  /** The ranges that are due, with the step at which each became so. */
  readonly #due = new Map<Range, number>()
  /** The task under way for each range that has one. */
  readonly #busy = new Map<Range, Promise<void>>()
  /** The sites that a range's last rebase did not wait for. */
  readonly #late = new Map<Range, PeerId[]>()
  /** The tasks that need no range for themselves: rebases on their way to the trainer, and folds while it pauses. */
  readonly #background = new Set<Promise<void>>()
  readonly #absorbing = new Set<Range>()
  /**
   * For each range: the step of its last update, that of its last update with notes, and the bytes of updates since
   * then.
   */
  readonly #history: { step: number; notesAt: number; saved: number }[]
  /** Fires when no rebase should wait. */
  #hurry = new AbortController()
  /** The index of the range whose turn it is in the final flush; undefined before that. */
  #flushed: number | undefined
  #isExtracting = false
  /** The ranges whose update has begun, and is not published yet. */
  readonly #unpublished = new Set<Range>()
  #hasWarned = false

  constructor(components: SparseComponents & SparseState & { feeds: Feeds }) {
    this.#c = components
    this.#change = new OwnChange(components, () => this.step)
    this.#history = components.ranges.map(() => ({ step: 0, notesAt: 0, saved: 0 }))
  }

  /** The steps for which the next range has waited for the link, or for a buffer. */
  get lag(): number {
    return this.step - Math.min(this.step, ...this.#due.values())
  }

  get isIdle(): boolean {
    return this.#due.size + this.#busy.size + this.#background.size === 0
  }

  /** Whether all updates that were due have been published, and have reached all sites. */
  get isThrough(): boolean {
    return this.#due.size + this.#unpublished.size === 0 && this.#c.feeds.isDrained
  }

  get delivered(): number | undefined {
    return this.#change.delivered
  }

  get remainder(): number {
    return this.#change.remainder
  }

  get waitedSteps(): number | undefined {
    return this.#change.waitedSteps
  }

  /** Makes the ranges due whose turn has come, and begins those that it can. Call it after every step. */
  onStep(step: number): void {
    const { schedule, sum } = this.#c
    this.step = step
    if (this.#hurry.signal.aborted) this.#hurry = new AbortController()
    for (const range of schedule.onStep(step)) this.#makeDue(range)
    sum.changed.notifyAll()
    this.advance()
  }

  /** Publishes every range that has been trained since its last update. */
  flush(): void {
    for (const range of this.#c.ranges) if (this.#history[range.index]!.step < this.step) this.#makeDue(range)
    this.#hurry.abort('flushing')
    this.advance()
  }

  /**
   * Sends more of what is unsent, if the links have room. Call it repeatedly after `flush`.
   * @returns false once too little is left
   */
  flushRest(): boolean {
    const { ranges, feeds, schedule, isHeld } = this.#c
    this.#flushed ??= 0
    const inTurn = [...ranges.slice(this.#flushed), ...ranges.slice(0, this.#flushed)]
    const range = inTurn.find(each => this.#change.hasRest(each))
    if (!range || isHeld?.()) return false
    // Only a fast link has room for one update while the next is made.
    if (this.#isExtracting || !this.#hasRoom(range) || feeds.usualBacklog > (schedule.spreadMs > 0 ? 0 : 1)) return true
    this.#flushed = range.index + 1
    this.#isExtracting = true
    this.#begin(range, async () => {
      try {
        const update = await this.#change.extractRest(range, schedule.flushDensity(range))
        await this.#change.publish(update, signed => feeds.onPublished(signed, schedule.spreadMs))
      } finally {
        this.#isExtracting = false
      }
    })
    return true
  }

  /**
   * Begins to publish the ranges that are due, as far as buffers and links allow, and applies updates that came late.
   */
  advance(): void {
    const { ranges, sum, feeds, sites, schedule } = this.#c
    for (const range of this.#due.keys()) {
      if (!this.#hasRoom(range) || this.#c.isHeld?.() || feeds.isCongested(schedule.intervalMs)) break
      this.#due.delete(range)
      this.#unpublished.add(range)
      this.#begin(range, () => this.#publishAndRebase(range))
    }
    const backlog = this.#flushed === undefined ? BACKLOG * (1 + sites().length) : 0
    for (const range of ranges) {
      const isComplete = this.#late.has(range) && this.#unheard(range, this.#late.get(range)!).length === 0
      const { length } = sum.pending[range.index]!
      if ((isComplete || length > backlog) && this.#hasRoom(range)) this.#follow(range)
      else if (length > PAUSED * BACKLOG * (1 + sites().length)) this.#absorb(range)
    }
  }

  /** Gives the trainer all updates that have arrived. */
  async followAll(): Promise<void> {
    for (const range of this.#c.ranges) {
      await this.idle()
      if (this.#c.sum.pending[range.index]!.length > 0 && this.#hasRoom(range)) this.#follow(range)
    }
    await this.idle()
  }

  /** Drops what is due, and lets what is under way end. */
  async idle(): Promise<void> {
    this.#due.clear()
    this.#late.clear()
    this.#hurry.abort('stopping')
    while (this.#busy.size + this.#background.size > 0) await Promise.all([...this.#busy.values(), ...this.#background])
  }

  /** Forgets the unsent change and the ranges' history. Call it when the trainer has been given other parameters. */
  forget(): void {
    this.#flushed = undefined
    for (const history of this.#history) history.step = 0
    this.step = 0
    this.#change.forget()
  }

  #makeDue(range: Range): void {
    if (this.#due.has(range)) this.#c.traffic.counters.skipped++
    else this.#due.set(range, this.step)
  }

  #hasRoom(range: Range): boolean {
    return !this.#busy.has(range) && this.#busy.size < this.#change.work.capacity
  }

  #follow(range: Range): void {
    this.#begin(range, async () => {
      // After its last step, the trainer gets the whole model at once.
      if (this.#flushed === undefined) this.#watch((await this.#change.rebase(range)).moved)
      else await this.#change.work.absorb(range)
    })
  }

  /** Folds a range that waits for the trainer. Other sites' feeds would else stall for as long as a loop pauses. */
  #absorb(range: Range): void {
    const { work } = this.#change
    if (!work.waitsForTrainer || this.#absorbing.has(range)) return
    this.#absorbing.add(range)
    this.#watch(work.absorb(range).finally(() => this.#absorbing.delete(range)))
  }

  #begin(range: Range, task: () => Promise<void>): void {
    this.#late.delete(range)
    const release = (): void => {
      this.#busy.delete(range)
      this.#unpublished.delete(range)
      this.#change.work.release(range)
      this.#c.sum.changed.notifyAll()
      this.advance()
    }
    const running = task().catch(error => this.#report(error))
    this.#busy.set(range, running.then(release))
  }

  #watch(task: Promise<unknown>): void {
    const watched = task
      .catch(error => this.#report(error))
      .then(() => {
        this.#background.delete(watched)
        this.#c.sum.changed.notifyAll()
      })
    this.#background.add(watched)
  }

  #report(error: unknown): void {
    // A trainer that has failed or diverged says so itself.
    if (this.#hasWarned || isErrorCode(error, 'TRAINER_FAILED') || isErrorCode(error, 'VALUES_INVALID')) return
    this.#hasWarned = true
    warn(this.#c.telemetry, 'update-failed', error)
  }

  async #publishAndRebase(range: Range): Promise<void> {
    const { feeds, traffic, schedule, influence, contribution } = this.#c
    const bytes = schedule.nextBytes() * this.#c.sum.store.sparing(this.#c.joining?.() ?? false)
    const hasNotes = this.#areNotesDue(range, bytes)
    const withMoments = hasNotes && (contribution?.moments ?? 'none') !== 'none'
    const { step, hasMoments } = await this.#change.snapshot(range, withMoments)
    const history = this.#history[range.index]!
    const steps = history.step > 0 ? Math.max(1, step - history.step) : Math.max(1, Math.min(step, schedule.period))
    history.step = step
    const proposes = hasNotes && influence.isAutomatic && !range.isAdapter
    const left = bytes - (hasMoments ? sumsLength(range) : 0) - (proposes ? directionsLength(range) : 0)
    const density = schedule.density(range, Math.max(bytes / 2, left))
    const update = await this.#change.extract(range, { density, steps, proposes })
    const number = await this.#change.publish(update, signed => feeds.onPublished(signed, schedule.spreadMs))
    this.#unpublished.delete(range)
    await this.#awaitOthers(range, number)
    const [, { moved }] = await Promise.all([this.#change.mixMoments(range), this.#change.rebase(range)])
    this.#watch(
      moved.then(rebased => {
        traffic.latest.staleness = Math.max(0, rebased - step)
      }),
    )
  }

  /**
   * Waits for the other sites' updates of a range. A rebase without them takes most of the site's own update out of its
   * trainer, which then learns it again. Theirs travel about as long as its own, so only a site that is ahead goes on
   * without them. It adds them once they are all there.
   * @param number the number of the site's own update
   */
  async #awaitOthers(range: Range, number: number): Promise<void> {
    const { sum, clock, schedule, feeds, training, shards } = this.#c
    const { signal } = this.#hurry
    const late = (): PeerId[] => this.#unheard(range, training(shards[0]!.name))
    const waitWhile = async (isEarly: () => boolean, intervals: number): Promise<void> => {
      const end = clock.now() + intervals * schedule.intervalMs
      while (!signal.aborted && isEarly() && clock.now() < end && late().length > 0)
        await sum.changed.wait(Math.ceil(end - clock.now()), signal)
    }
    await waitWhile(() => feeds.isInFlight(number), DELAY.inFlight)
    const last = this.step + Math.max(1, Math.min(DELAY.steps, schedule.period - 1))
    await waitWhile(() => this.step < last, DELAY.steps + 1)
    if (late().length > 0 && !signal.aborted) this.#late.set(range, late())
  }

  /** Returns those of the sites from which no update of this range is pending. */
  #unheard(range: Range, sites: readonly PeerId[]): PeerId[] {
    return sites.filter(site => !this.#c.sum.pending[range.index]!.some(({ author = site }) => author === site))
  }

  /**
   * Whether a range's next update carries moments and directions. They are sent more often in the first steps, where
   * they change fastest.
   */
  #areNotesDue(range: Range, bytes: number): boolean {
    const history = this.#history[range.index]!
    history.saved += bytes
    // An adapter's notes are large, and in the first update would hold up a slow link that is not measured yet.
    const isUrgent = history.notesAt === 0 && history.step > 0
    const notesLength = sumsLength(range) + (range.isAdapter ? 0 : directionsLength(range))
    const cost = notesLength / (isUrgent ? NOTES.first : NOTES.share)
    const gap = Math.min(history.notesAt, range.length > NOTES.long ? NOTES.longSteps : NOTES.steps)
    if (history.saved < cost || Math.abs(this.step - history.notesAt) < gap || this.#hurry.signal.aborted) return false
    Object.assign(history, { notesAt: this.step, saved: 0 })
    return true
  }
}
