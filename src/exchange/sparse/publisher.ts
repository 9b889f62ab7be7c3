import { isErrorCode } from '../../core/errors.ts'
import { warn } from '../../core/telemetry.ts'
import type { PeerId } from '../../network/transport.ts'
import type { Feeds } from './feeds.ts'
import type { SparseState } from './inbox.ts'
import { aimAtSwarm, encodeSums, MOMENT_SHARE, sumsLength } from './moment-sums.ts'
import { OwnChange } from './own-change.ts'
import type { Part } from './parts.ts'
import type { SparseComponents } from './shared-sum.ts'
import { densityFor } from './update.ts'

/** Each part under way needs a buffer: at least so many, and more while they hold few values. */
const BUFFERS = { least: 3, values: 2 ** 23 }

/** Bytes of an update: for each value until a link is measured, and at least, or its header would be most of it. */
const BYTES = { first: 0.02, least: 128 }

/** While a site fetches the model, updates shrink by this factor, so that they are still stored when it needs them. */
const WHILE_JOINING = 4

/** Of a site's updates while all others are gone: slowly, since they may come back and fetch them. */
const GROWTH_ALONE = 1.005

/** Steps for which a rebase waits for the other sites' updates of the same part. */
const DELAY = 2

/** Moment sums take at most this share of the bytes. A long part has them only with one in so many updates, as they double its cost. */
const SUMS = { share: 1 / 6, long: 2 ** 19, every: 4 }

/** Pending updates of a part, for each site, beyond which they are not left until its turn. */
const BACKLOG = 2

/** Steps with updates over which their rate is measured. */
const RECENT = 8

type Vector = Float32Array<SharedArrayBuffer>

interface Buffers {
  values: Vector
  moments?: Vector
}

/** Takes the parts in turn while training goes on: publishes each, and rebases it a step or two later. */
export class Publisher {
  /** Local steps finished. */
  step = 0
  readonly #c: SparseComponents & SparseState & { feeds: Feeds }
  readonly #change: OwnChange
  /** With the step at which each became due. */
  readonly #due = new Map<Part, number>()
  readonly #busy = new Map<Part, Promise<void>>()
  /** The sites that a part's last rebase did not wait for. */
  readonly #late = new Map<Part, PeerId[]>()
  readonly #free: Buffers[] = []
  readonly #longest: number
  readonly #history: { updates: number; sumsAt: number; step: number }[]
  readonly #recent: { at: number; parts: number }[] = []
  /** Fires when no rebase should wait. */
  #hurry = new AbortController()
  #bytes: number
  #hasWarned = false

  constructor(components: SparseComponents & SparseState & { feeds: Feeds }) {
    this.#c = components
    this.#change = new OwnChange(components)
    this.#longest = Math.max(...components.parts.map(({ length }) => length))
    this.#history = components.parts.map(() => ({ updates: 0, sumsAt: 0, step: 0 }))
    this.#bytes = BYTES.first * this.#longest
  }

  /** Steps for which the next part has waited for the link, or for a buffer. */
  get lag(): number {
    return this.step - Math.min(this.step, ...this.#due.values())
  }

  get isIdle(): boolean {
    return this.#due.size + this.#busy.size === 0
  }

  /** Sites with equal steps take the same part at the same step. */
  onStep(step: number): void {
    const { parts, influence, sum, clock } = this.#c
    const position = (at: number): number => Math.floor((at * parts.length) / influence.period)
    this.step = step
    if (this.#hurry.signal.aborted) this.#hurry = new AbortController()
    for (let at = position(step - 1); at < position(step); at++) this.#makeDue(parts[at % parts.length]!)
    // Not the rate of actual updates: a congested link would then ask for ever larger and rarer ones.
    const due = position(step) - position(step - 1)
    if (due > 0 && this.#recent.push({ at: clock.now(), parts: due }) > RECENT) this.#recent.shift()
    sum.news.announce()
    this.advance()
  }

  /** Publishes every part that has been trained since its last update. */
  flush(): void {
    for (const part of this.#c.parts) if (this.#history[part.index]!.step < this.step) this.#makeDue(part)
    this.#hurry.abort('flushing')
    this.advance()
  }

  /** Begins what is due and has room. */
  advance(): void {
    const { parts, sum, feeds, sites } = this.#c
    for (const part of this.#due.keys()) {
      if (!this.#hasRoom(part) || this.#c.isHeld?.() || feeds.isCongested(this.#rhythm().ms)) break
      this.#due.delete(part)
      this.#begin(part, buffers => this.#publishAndRebase(part, buffers))
    }
    const backlog = BACKLOG * (1 + sites().length)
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

  /** The trainer has other parameters now. */
  forget(): void {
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
    this.#begin(part, ({ values }) => this.#change.follow(part, values.subarray(0, part.length)))
  }

  #begin(part: Part, task: (buffers: Buffers) => Promise<void>): void {
    const { parameters, telemetry, sum } = this.#c
    this.#late.delete(part)
    const buffers = this.#free.pop() ?? { values: parameters.allocate(this.#longest) }
    const report = (error: unknown): void => {
      // A trainer that has failed or diverged says so itself.
      if (this.#hasWarned || isErrorCode(error, 'TRAINER_FAILED') || isErrorCode(error, 'VALUES_INVALID')) return
      this.#hasWarned = true
      warn(telemetry, 'update-failed', error)
    }
    const release = (): void => {
      this.#busy.delete(part)
      this.#free.push(buffers)
      sum.news.announce()
      this.advance()
    }
    this.#busy.set(part, task(buffers).catch(report).then(release))
  }

  async #publishAndRebase(part: Part, buffers: Buffers): Promise<void> {
    const { parameters, clock, feeds, traffic } = this.#c
    const values = buffers.values.subarray(0, part.length)
    const bytes = this.#nextBytes()
    const [{ step }, second] = await Promise.all([
      parameters.snapshot(part.offset, values),
      this.#readMoments(part, buffers, bytes),
    ])
    const history = this.#history[part.index]!
    const steps = step - (history.step || step)
    history.step = step
    const sums = second ? await encodeSums(part, second, clock) : new Uint8Array()
    const update = await this.#change.extract(
      part,
      values,
      densityFor(part, Math.max(bytes / 2, bytes - sums.length)),
      steps,
    )
    await this.#change.publish({ ...update, sums }, signed => feeds.onPublished(signed))
    await this.#awaitOthers(part, step)
    const [rebased] = await Promise.all([
      this.#change.rebase(part, values),
      second && this.#mixMoments(part, second, sums),
    ])
    traffic.latest.staleness = rebased - step
  }

  /** A site that is ahead goes on without the others' updates, and adds them once they are all there. */
  async #awaitOthers(part: Part, step: number): Promise<void> {
    const { sum, clock, influence, training, shards } = this.#c
    const { signal } = this.#hurry
    const last = step + Math.min(DELAY, influence.period - 1)
    const end = clock.now() + (DELAY + 1) * this.#rhythm().ms
    const late = (): PeerId[] => this.#unheard(part, training(shards[0]!.name))
    while (!signal.aborted && this.step < last && clock.now() < end && late().length > 0)
      await sum.news.next(Math.ceil(end - clock.now()), signal)
    if (late().length > 0 && !signal.aborted) this.#late.set(part, late())
  }

  #unheard(part: Part, sites: readonly PeerId[]): PeerId[] {
    return sites.filter(site => !this.#c.sum.pending[part.index]!.some(({ author }) => author === site))
  }

  #nextBytes(): number {
    const { feeds, sites, joining } = this.#c
    const { ms, parts } = this.#rhythm()
    const wanted = feeds.budget(ms, parts) ?? this.#bytes * (sites().length > 0 ? 1 : GROWTH_ALONE)
    // The measurement follows what is sent, so it must not count while less is sent on purpose.
    if (joining?.()) return Math.max(BYTES.least, Math.min(wanted, this.#bytes / WHILE_JOINING))
    this.#bytes = Math.min(this.#longest, Math.max(BYTES.least, wanted))
    return this.#bytes
  }

  /** Milliseconds from one step with updates to the next, and its parts. The longest gap may have been a pause. */
  #rhythm(): { ms: number; parts: number } {
    const past = this.#recent.slice(0, -1)
    if (past.length === 0) return { ms: 1000, parts: 1 }
    const gaps = past.map(({ at }, i) => this.#recent[i + 1]!.at - at).sort((a, b) => b - a)
    return { ms: Math.max(1, mean(gaps.slice(gaps.length > 2 ? 1 : 0))), parts: mean(past.map(({ parts }) => parts)) }
  }

  async #readMoments(part: Part, buffers: Buffers, bytes: number): Promise<Vector | undefined> {
    const { parameters, contribution } = this.#c
    const history = this.#history[part.index]!
    const since = ++history.updates - history.sumsAt
    const cost = sumsLength(part) / bytes
    const every = history.sumsAt === 0 ? cost : Math.max(cost / SUMS.share, part.length > SUMS.long ? SUMS.every : 1)
    if (since < every || this.#hurry.signal.aborted) return undefined
    if ((contribution?.moments ?? 'none') === 'none' || !parameters.readMoments) return undefined
    history.sumsAt = history.updates
    buffers.moments ??= parameters.allocate(this.#longest)
    const second = buffers.moments.subarray(0, part.length)
    return (await parameters.readMoments(part.offset, { first: second.subarray(0, 0), second })) ? second : undefined
  }

  async #mixMoments(part: Part, second: Vector, own: Uint8Array): Promise<void> {
    const { sum, sites, clock, parameters } = this.#c
    const others = sum.notesOf(part, sites()).flatMap(({ sums }) => (sums.length > 0 ? [sums] : []))
    if (others.length === 0) return
    await aimAtSwarm(part, second, { own, others }, clock)
    await parameters.mixMoments?.(
      part.offset,
      { first: second.subarray(0, 0), second },
      { first: 0, second: MOMENT_SHARE },
    )
  }
}

const mean = (values: readonly number[]): number => values.reduce((sum, value) => sum + value, 0) / values.length
