import { isErrorCode } from '../../core/errors.ts'
import { warn } from '../../core/telemetry.ts'
import type { PeerId } from '../../network/transport.ts'
import { directionsLength } from './directions.ts'
import type { Feeds } from './feeds.ts'
import type { SparseState } from './inbox.ts'
import { MOMENT_SHARE, MomentSums, type OwnSums, sumsLength } from './moment-sums.ts'
import { OwnChange } from './own-change.ts'
import type { Part } from './parts.ts'
import type { SparseComponents } from './shared-sum.ts'

/**
 * The limit on parts under way, each of which needs a buffer: `least`, or more if they hold at most `values` values
 * together.
 */
const BUFFERS = { least: 3, values: 2 ** 23 }

/** The most steps for which a rebase waits for the other sites' updates of the same part. */
const DELAY = 2

/**
 * When an update also carries *notes*: the means of the second moments, and the leading directions. Notes may take
 * `share` of a part's bytes, or at first the multiple `first`, and come at least `steps` apart. In a part of over
 * `long` values they double the cost, so they come `longSteps` apart.
 */
const NOTES = { share: 1 / 4, first: 4, steps: 4, long: 2 ** 19, longSteps: 40 }

/** The pending updates of a part, for each site, beyond which they are applied before the part's turn. */
const BACKLOG = 2

type Vector = Float32Array<SharedArrayBuffer>

interface Buffers {
  values: Vector
  moments?: Vector
}

/**
 * Publishes a site's training under `sparse` averaging, while that training goes on. It takes the parts (ranges of the
 * parameters) in the order that `Schedule` gives, and sends an update of each. A step or two later it *rebases* the
 * part: it moves the trainer onto the shared model, which by then has the other sites' updates too.
 */
export class Publisher {
  /** The number of local steps finished. */
  step = 0
  readonly #c: SparseComponents & SparseState & { feeds: Feeds }
  readonly #change: OwnChange
  readonly #moments: MomentSums
  /** The parts that are due, with the step at which each became so. */
  readonly #due = new Map<Part, number>()
  /** The task under way for each part that has one. */
  readonly #busy = new Map<Part, Promise<void>>()
  /** The sites that a part's last rebase did not wait for. */
  readonly #late = new Map<Part, PeerId[]>()
  readonly #free: Buffers[] = []
  readonly #longest: number
  /**
   * For each part: the step of its last update, that of its last update with notes, and the bytes of updates since
   * then.
   */
  readonly #history: { step: number; notesAt: number; saved: number }[]
  /** Fires when no rebase should wait. */
  #hurry = new AbortController()
  /** The index of the part whose turn it is in the final flush; undefined before that. */
  #flushed: number | undefined
  #isExtracting = false
  #hasWarned = false

  constructor(components: SparseComponents & SparseState & { feeds: Feeds }) {
    this.#c = components
    this.#change = new OwnChange(components)
    this.#moments = new MomentSums(components.parts, components.sum.memory.allocate, components.clock)
    this.#longest = Math.max(...components.parts.map(({ length }) => length))
    this.#history = components.parts.map(() => ({ step: 0, notesAt: 0, saved: 0 }))
  }

  /** The steps for which the next part has waited for the link, or for a buffer. */
  get lag(): number {
    return this.step - Math.min(this.step, ...this.#due.values())
  }

  get isIdle(): boolean {
    return this.#due.size + this.#busy.size === 0
  }

  get delivered(): number | undefined {
    return this.#change.delivered
  }

  /** Makes the parts due whose turn has come, and begins those that it can. Call it after every step. */
  onStep(step: number): void {
    const { schedule, sum } = this.#c
    this.step = step
    if (this.#hurry.signal.aborted) this.#hurry = new AbortController()
    for (const part of schedule.onStep(step)) this.#makeDue(part)
    sum.changed.notifyAll()
    this.advance()
  }

  /** Publishes every part that has been trained since its last update. */
  flush(): void {
    for (const part of this.#c.parts) if (this.#history[part.index]!.step < this.step) this.#makeDue(part)
    this.#hurry.abort('flushing')
    this.advance()
  }

  /**
   * Sends more of what is unsent, if the links have room. Call it repeatedly after `flush`.
   * @returns false once too little is left
   */
  flushRest(): boolean {
    const { parts, feeds, schedule, isHeld } = this.#c
    this.#flushed ??= 0
    const inTurn = [...parts.slice(this.#flushed), ...parts.slice(0, this.#flushed)]
    const part = inTurn.find(each => this.#change.hasRest(each))
    if (!part || isHeld?.()) return false
    // Only a fast link has room for one update while the next is made.
    if (this.#isExtracting || !this.#hasRoom(part) || feeds.usualBacklog > (schedule.spreadMs > 0 ? 0 : 1)) return true
    this.#flushed = part.index + 1
    this.#isExtracting = true
    this.#begin(part, async () => {
      try {
        const update = await this.#change.extractRest(part, schedule.flushDensity(part))
        await this.#change.publish({ ...update, sums: new Uint8Array() }, signed =>
          feeds.onPublished(signed, schedule.spreadMs),
        )
      } finally {
        this.#isExtracting = false
      }
    })
    return true
  }

  /**
   * Begins to publish the parts that are due, as far as buffers and links allow, and applies updates that came late.
   */
  advance(): void {
    const { parts, sum, feeds, sites, schedule } = this.#c
    for (const part of this.#due.keys()) {
      if (!this.#hasRoom(part) || this.#c.isHeld?.() || feeds.isCongested(schedule.intervalMs)) break
      this.#due.delete(part)
      this.#begin(part, buffers => this.#publishAndRebase(part, buffers))
    }
    const backlog = this.#flushed === undefined ? BACKLOG * (1 + sites().length) : 0
    for (const part of parts) {
      const isComplete = this.#late.has(part) && this.#unheard(part, this.#late.get(part)!).length === 0
      if ((isComplete || sum.pending[part.index]!.length > backlog) && this.#hasRoom(part)) this.#follow(part)
    }
  }

  /** Gives the trainer all updates that have arrived. */
  async followAll(): Promise<void> {
    for (const part of this.#c.parts) {
      await this.idle()
      if (this.#c.sum.pending[part.index]!.length > 0 && this.#hasRoom(part)) this.#follow(part)
    }
    await this.idle()
  }

  /** Drops what is due, and lets what is under way end. */
  async idle(): Promise<void> {
    this.#due.clear()
    this.#late.clear()
    this.#hurry.abort('stopping')
    while (this.#busy.size > 0) await Promise.all(this.#busy.values())
  }

  /** Forgets the unsent change and the parts' history. Call it when the trainer has been given other parameters. */
  forget(): void {
    this.#flushed = undefined
    for (const history of this.#history) history.step = 0
    this.step = 0
    this.#change.forget()
  }

  #makeDue(part: Part): void {
    if (this.#due.has(part)) this.#c.traffic.counters.skipped++
    else this.#due.set(part, this.step)
  }

  #hasRoom(part: Part): boolean {
    return !this.#busy.has(part) && this.#busy.size < Math.max(BUFFERS.least, BUFFERS.values / this.#longest)
  }

  #follow(part: Part): void {
    this.#begin(part, async ({ values }) => {
      // After its last step, the trainer gets the whole model at once.
      if (this.#flushed === undefined) await this.#change.follow(part, values.subarray(0, part.length))
      else await this.#c.sum.fold(part)
    })
  }

  #begin(part: Part, task: (buffers: Buffers) => Promise<void>): void {
    const { telemetry, sum } = this.#c
    this.#late.delete(part)
    const buffers = this.#free.pop() ?? { values: sum.memory.allocate(this.#longest) }
    const report = (error: unknown): void => {
      // A trainer that has failed or diverged says so itself.
      if (this.#hasWarned || isErrorCode(error, 'TRAINER_FAILED') || isErrorCode(error, 'VALUES_INVALID')) return
      this.#hasWarned = true
      warn(telemetry, 'update-failed', error)
    }
    const release = (): void => {
      this.#busy.delete(part)
      this.#free.push(buffers)
      sum.changed.notifyAll()
      this.advance()
    }
    this.#busy.set(part, task(buffers).catch(report).then(release))
  }

  async #publishAndRebase(part: Part, buffers: Buffers): Promise<void> {
    const { parameters, feeds, traffic, schedule, influence } = this.#c
    const values = buffers.values.subarray(0, part.length)
    const bytes = schedule.nextBytes() * this.#c.sum.store.sparing(this.#c.joining?.() ?? false)
    const hasNotes = this.#areNotesDue(part, bytes)
    const [{ step }, second] = await Promise.all([
      parameters.snapshot(part.offset, values),
      hasNotes ? this.#readMoments(part, buffers) : undefined,
    ])
    const history = this.#history[part.index]!
    const steps = history.step > 0 ? Math.max(1, step - history.step) : Math.max(1, Math.min(step, schedule.period))
    history.step = step
    const own = second && (await this.#moments.measure(part, second))
    const sums = own?.codes ?? new Uint8Array()
    const proposes = hasNotes && influence.isAutomatic
    const left = bytes - sums.length - (proposes ? directionsLength(part) : 0)
    const density = schedule.density(part, Math.max(bytes / 2, left))
    const update = await this.#change.extract(part, values, { density, steps, proposes })
    await this.#change.publish({ ...update, sums }, signed => feeds.onPublished(signed, schedule.spreadMs))
    await this.#awaitOthers(part, step)
    const [rebased] = await Promise.all([this.#change.rebase(part, values), own && this.#mixMoments(part, second, own)])
    traffic.latest.staleness = rebased - step
  }

  /**
   * Waits a step or two for the other sites' updates of a part. A site that is ahead goes on without them, and adds
   * them once they are all there.
   */
  async #awaitOthers(part: Part, step: number): Promise<void> {
    const { sum, clock, schedule, training, shards } = this.#c
    const { signal } = this.#hurry
    const last = step + Math.max(1, Math.min(DELAY, schedule.period - 1))
    const end = clock.now() + (DELAY + 1) * schedule.intervalMs
    const late = (): PeerId[] => this.#unheard(part, training(shards[0]!.name))
    while (!signal.aborted && this.step < last && clock.now() < end && late().length > 0)
      await sum.changed.wait(Math.ceil(end - clock.now()), signal)
    if (late().length > 0 && !signal.aborted) this.#late.set(part, late())
  }

  /** Returns those of the sites from which no update of this part is pending. */
  #unheard(part: Part, sites: readonly PeerId[]): PeerId[] {
    return sites.filter(site => !this.#c.sum.pending[part.index]!.some(({ author }) => author === site))
  }

  /**
   * Whether a part's next update carries moments and directions. They are sent more often in the first steps, where
   * they change fastest.
   */
  #areNotesDue(part: Part, bytes: number): boolean {
    const history = this.#history[part.index]!
    history.saved += bytes
    const cost = (sumsLength(part) + directionsLength(part)) / (history.notesAt === 0 ? NOTES.first : NOTES.share)
    const gap = Math.min(history.notesAt, part.length > NOTES.long ? NOTES.longSteps : NOTES.steps)
    if (history.saved < cost || Math.abs(this.step - history.notesAt) < gap || this.#hurry.signal.aborted) return false
    Object.assign(history, { notesAt: this.step, saved: 0 })
    return true
  }

  async #readMoments(part: Part, buffers: Buffers): Promise<Vector | undefined> {
    const { parameters, contribution, sum } = this.#c
    if ((contribution?.moments ?? 'none') === 'none' || !parameters.readMoments) return undefined
    buffers.moments ??= sum.memory.allocate(this.#longest)
    const second = buffers.moments.subarray(0, part.length)
    return (await parameters.readMoments(part.offset, { first: second.subarray(0, 0), second })) ? second : undefined
  }

  async #mixMoments(part: Part, second: Vector, own: OwnSums): Promise<void> {
    const { sum, sites, parameters } = this.#c
    const others = sum.notesOf(part, sites()).flatMap(({ sums }) => (sums.length > 0 ? [sums] : []))
    if (others.length === 0) return
    await this.#moments.aimAtSwarm(part, second, own, others)
    await parameters.mixMoments?.(
      part.offset,
      { first: second.subarray(0, 0), second },
      { first: 0, second: MOMENT_SHARE },
    )
  }
}
