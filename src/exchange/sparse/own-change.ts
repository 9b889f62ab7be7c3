import { warn } from '../../core/events/telemetry.ts'
import { lowerMedian } from '../../core/math/median.ts'
import { Semaphore } from '../../core/time/semaphore.ts'
import { addScaled, copyVector, roughSumOfSquares, triad } from '../../core/vectors/vector.ts'
import { Directions, directionsLength } from './directions.ts'
import { type CodedChunk, discount, GRID, onGrid, subtract } from './entries.ts'
import type { SparseState } from './inbox.ts'
import { meanOver, OuterStep } from './outer-step.ts'
import { signedBytes } from './protocol.ts'
import { CHUNK, cutSpan, inTurns, type Range, type Span } from './ranges.ts'
import { Selector } from './selection.ts'
import type { SparseComponents } from './shared-sum.ts'
import { addUnsent, narrow, newUnsent, widen } from './unsent.ts'
import { encodeUpdate, type Update } from './update.ts'
import { growthOver } from './update-bound.ts'
import type { SignedUpdate } from './update-store.ts'

/** A final flush leaves about this share of a range's whole change unsent, by its norm. */
const REMAINDER = 0.05

/** The multiple of the other sites' median change up to which this site's change counts as usual. */
const USUAL_CHANGE = 2

/** The largest sum of squares of a block's change. Products of a larger one could overflow float32. */
const MOST_SQUARES = 1e30

/** The number of passes over the model with updates that are too small or too large, before the user is told. */
const ODD_PASSES = 5

type Vector = Float32Array<SharedArrayBuffer>

/** This site's state for one range of the model. */
interface Account {
  /** The change that is not published yet, for error feedback. Only the trained values mean anything. */
  unsent: Uint16Array
  /** The share of the unsent change that the last rebase left in the trainer, by tensor. */
  retained: (Span & { share: number })[]
  outer: OuterStep
  /** The size of the change in the latest update during training. The statistics are from that update too. */
  change: number
  statistics: Float32Array
  /** Whether the bound has discarded some of the latest update. */
  isClipped: boolean
  /** Whether the range is still trained, is sending its unsent change after the last step, or has no more to send. */
  phase: 'training' | 'flushing' | 'flushed'
}

type Extracted = Omit<Update, 'sums'>

/**
 * Does the arithmetic of `sparse` averaging on one site's own training. `extract` turns the trainer's change of a range
 * of the parameters into an update of its largest entries, and saves the rest for later as the *unsent
 * change*. `publish` adds the update to the shared model, and `rebase` moves the trainer onto that model.
 */
export class OwnChange {
  readonly #c: SparseComponents & SparseState
  readonly #selector: Selector
  readonly #change: Vector
  readonly #baseChunk: Vector
  readonly #directions: Directions
  /** The state of each range, which is created at its first update. A site that trains alone needs none. */
  readonly #accounts = new Map<Range, Account>()
  /** The unsent change of one range at a time, in float32. */
  #widened: Vector | undefined
  readonly #widening = new Semaphore(1)
  readonly #numbering = new Semaphore(1)
  /** The number of updates without entries despite a change. It is -Infinity once any update has had entries. */
  #silent = 0
  /** The number of heavily clipped updates, less the later normal ones. It is -Infinity once the user was warned. */
  #clipped = 0

  constructor(components: SparseComponents & SparseState) {
    const { allocate } = components.sum.memory
    this.#c = components
    this.#selector = new Selector(
      { ...components, allocate },
      Math.max(...components.ranges.map(({ length }) => length)),
    )
    const blocks = components.ranges.flatMap(range => range.blocks)
    this.#change = allocate(blocks.reduce((most, { start, end }) => Math.max(most, end - start), 1))
    this.#directions = new Directions(components.ranges, allocate)
    this.#baseChunk = allocate(CHUNK)
  }

  /** The share of this site's change that has been published: see `Delivery.delivered`. */
  get delivered(): number | undefined {
    return meanOver(this.#tensors, ({ sample }) => sample.delivered!)
  }

  /** The norm of the unsent change over that of the whole change. */
  get remainder(): number {
    return meanOver(this.#tensors, ({ sample }) => sample.remainder) ?? 0
  }

  /** The mean number of steps for which a change has lately waited for an update. */
  get waitedSteps(): number | undefined {
    return meanOver(this.#tensors, ({ sample }) => sample.waitedSteps)
  }

  get #tensors(): OuterStep['tensors'] {
    return [...this.#accounts.values()].flatMap(({ outer }) => outer.tensors)
  }

  /** Drops the unsent change and the measurements. Call it when the trainer has been given other parameters. */
  forget(): void {
    for (const [range, account] of this.#accounts) {
      account.unsent.fill(0)
      account.outer = this.#newOuterStep(range)
    }
  }

  /**
   * Adds the site's change of a range to what is unsent, and takes the largest entries out of that.
   * @param own the trainer's values
   * @param init `steps` counts from the range's last update, and `proposes` says whether this update carries directions
   */
  extract(range: Range, own: Vector, init: { density: number; steps: number; proposes: boolean }): Promise<Extracted> {
    const { influence, sum, transport, sites } = this.#c
    const { density, steps, proposes } = init
    return this.#withUnsent(range, async (unsent, account) => {
      const statistics = Float32Array.from(range.statistics.flatMap(({ start, end }) => [...own.subarray(start, end)]))
      Object.assign(account, { statistics, phase: 'training' })
      account.outer.prepare(sum.notesOf(range, [transport.id, ...sites()]), sum.notesOf(range, sites()), steps)
      const directions = new Int8Array(proposes ? directionsLength(range) : 0)
      const norm = await this.#accumulate(range, own, proposes ? directions : undefined)
      this.#c.traffic.latest.outerRate = influence.explicitRate ?? meanOver(this.#tensors, ({ rate }) => rate) ?? 1
      account.change = norm / growthOver(steps)
      account.outer.onUnsent(unsent, 0)
      const selected = await this.#selector.select(range, unsent, density)
      const { factor } = influence
      const isAlike = this.#c.isAlike?.() ?? false
      const allowed = this.#allowed(selected, isAlike)
      // What the bound cuts off only has to wait, if the site's setup is like the others' and it has more to learn, or
      // if a slow link has made its few entries large.
      const isBacklog = allowed < 1 && this.#c.schedule.isSlow && this.#isUsual(range, account.change)
      const isSuspect = !(isAlike || isBacklog)
      // The further beyond the limit, the likelier a mistake, which would do harm even at the limit.
      const gain = factor * allowed ** (isSuspect ? 2 : 1)
      const update = this.#update(range, selected, gain, factor)
      this.#watchSilence(await this.#subtract(update, unsent, isSuspect ? gain : factor))
      account.outer.onUnsent(unsent, 1)
      for (const { sample } of account.outer.tensors) sample.onPublished(steps)
      account.isClipped = isSuspect && allowed > 0 && allowed < 1
      if (allowed > 0) this.#watchClipping(isSuspect ? allowed : 1)
      if (isSuspect && allowed > 0 && allowed < 1 / 2) account.phase = 'flushed'
      return { ...update, directions }
    })
  }

  /** Whether `extractRest` has something worth sending. */
  hasRest(range: Range): boolean {
    const account = this.#accounts.get(range)
    return (
      account !== undefined &&
      account.phase !== 'flushed' &&
      (meanOver(account.outer.tensors, ({ sample }) => sample.remainder) ?? 0) > REMAINDER
    )
  }

  /** Takes more entries out of the unsent change. Call it after the last step, and only while `hasRest` is true. */
  extractRest(range: Range, density: number): Promise<Extracted> {
    const { influence, clock } = this.#c
    return this.#withUnsent(range, async (unsent, account) => {
      await inTurns(clock, range.chunks, chunk => this.#widen(range, chunk))
      if (account.phase === 'training') {
        await inTurns(clock, range.blocks, block =>
          account.outer.shorten(block, unsent.subarray(block.start, block.end)),
        )
        account.outer.onUnsent(unsent, 0)
      }
      const selected = await this.#selector.select(range, unsent, density)
      const { factor } = influence
      // The unsent change holds many periods, so it may well be clipped. What that leaves stays unsent.
      const update = this.#update(range, selected, factor * this.#allowed(selected, true), factor)
      account.phase = (await this.#subtract(update, unsent, factor)) ? 'flushing' : 'flushed'
      account.outer.onUnsent(unsent, 1)
      return update
    })
  }

  /** Signs an update and adds it to the shared model. @returns its number in this site's log */
  publish(update: Update, onSigned: (signed: SignedUpdate) => void): Promise<number> {
    const { sum, bound, transport, run } = this.#c
    return this.#numbering.run(async () => {
      const numbered = { log: sum.own, number: sum.count(sum.own.id), body: encodeUpdate(update) }
      const signature =
        (await transport.signatures?.sign(signedBytes(run, sum.version.base, numbered))) ?? new Uint8Array()
      bound.note(transport.id, update, numbered.number === 0)
      onSigned({ ...numbered, signature })
      sum.add({ ...numbered, signature }, { ...update, chunks: update.chunks.filter(({ count }) => count > 0) })
      return numbered.number
    })
  }

  /**
   * Moves the trainer onto the shared model, with all updates that have arrived. What the trainer has learned since the
   * snapshot is preserved.
   * @param values the trainer's values at the range's snapshot, which are overwritten
   * @returns the step at which the trainer was moved
   */
  async rebase(range: Range, values: Vector): Promise<number> {
    const { sum, clock, parameters, transport } = this.#c
    const others = (await sum.fold(range)).filter(({ author }) => author !== transport.id)
    const account = this.#accounts.get(range)
    if (account?.phase === 'training')
      await inTurns(
        clock,
        others.flatMap(({ chunks }) => chunks),
        chunk => {
          const scale = account.outer.discountAt(chunk)
          if (scale > 0) discount(account.unsent, chunk, scale, sum.simd)
        },
      )
    // A clipped site retains nothing, since that would hide how far it pulls from the shared model.
    if (account)
      account.retained = account.isClipped
        ? []
        : account.outer.tensors.map(({ span, retained }) => ({ ...span, share: retained }))
    await inTurns(clock, cutSpan({ start: 0, end: range.length }, CHUNK), span => {
      const delta = values.subarray(span.start, span.end)
      triad(delta, this.#base(range, span), delta, -1)
    })
    const { step } = await parameters.apply(range.offset, values, 1)
    return step
  }

  /** Adds what has arrived to the trainer, which retains all of its own change. */
  async follow(range: Range, buffer: Vector): Promise<void> {
    await inTurns(this.#c.clock, cutSpan({ start: 0, end: range.length }, CHUNK), span =>
      copyVector(buffer.subarray(span.start), this.#base(range, span)),
    )
    await this.rebase(range, buffer)
  }

  /**
   * Computes at most a chunk of what the trainer goes on from, valid until the next call. This is the shared model with
   * the retained share of the unsent change. Without that share, the trainer would learn the same again while it
   * waits, and all of it would arrive in the end.
   */
  #base(range: Range, span: Span): Float32Array {
    const { sum, parameters } = this.#c
    const account = this.#accounts.get(range)
    const base = this.#baseChunk.subarray(0, span.end - span.start)
    const into = (start: number, end: number): Float32Array => base.subarray(start - span.start, end - span.start)
    const shared = sum.of(range)
    let filled = span.start
    for (const retained of account?.retained ?? []) {
      const [start, end] = [Math.max(retained.start, span.start), Math.min(retained.end, span.end)]
      if (start >= end) continue
      if (filled < start) copyVector(into(filled, start), shared.subarray(filled, start))
      addUnsent(into(start, end), shared.subarray(start, end), account!.unsent.subarray(start, end), retained.share)
      filled = end
    }
    if (filled < span.end) copyVector(into(filled, span.end), shared.subarray(filled, span.end))
    // Published as a site's own change, a trainer's rounding to 16 bits would undo every update below that resolution.
    parameters.round?.(range.offset + span.start, base)
    return base
  }

  /**
   * Runs a task with the buffer for a range's unsent change in float32. The task widens each chunk into `unsent` when it
   * first needs it, and `#subtract` narrows it again, both while it is in the cache.
   */
  #withUnsent(range: Range, task: (unsent: Vector, account: Account) => Promise<Extracted>): Promise<Extracted> {
    const { sum, ranges } = this.#c
    return this.#widening.run(async () => {
      const account =
        this.#accounts.get(range) ??
        newAccount(newUnsent(range.length, sum.memory.allocateLong), this.#newOuterStep(range))
      this.#accounts.set(range, account)
      this.#widened ??= sum.memory.allocate(Math.max(...ranges.map(({ length }) => length)))
      account.outer.onUnsent(account.unsent, 1) // the other sites have delivered what `discount` took off
      return await task(this.#widened.subarray(0, range.length), account)
    })
  }

  #widen(range: Range, { start, end }: Span): Vector {
    const into = this.#widened!.subarray(start, end)
    widen(this.#accounts.get(range)!.unsent.subarray(start, end), into)
    return into
  }

  /** Adds the trainer's change of a range to what is unsent. @returns the norm of the change as the trainer made it */
  async #accumulate(range: Range, own: Vector, proposed: Int8Array | undefined): Promise<number> {
    const { clock, traffic } = this.#c
    const { outer } = this.#accounts.get(range)!
    let squares = 0
    await inTurns(clock, range.blocks, block => {
      const change = this.#change.subarray(0, block.end - block.start)
      const chunks = cutSpan(block, CHUNK)
      for (const { start, end } of chunks) {
        const into = change.subarray(start - block.start, end - block.start)
        triad(into, own.subarray(start, end), this.#base(range, { start, end }), -1)
      }
      const added = roughSumOfSquares(change)
      // The trainer reports its own divergence, and the others must not get it.
      if (!(added < MOST_SQUARES)) {
        for (const chunk of chunks) this.#widen(range, chunk)
        return
      }
      outer.lengthen(block, change, proposed)
      for (const chunk of chunks)
        addScaled(this.#widen(range, chunk), change.subarray(chunk.start - block.start, chunk.end - block.start), 1)
      squares += added
    })
    traffic.latest.distance = Math.sqrt(squares / range.length)
    return Math.sqrt(squares)
  }

  #isUsual(range: Range, change: number): boolean {
    const { sum, sites } = this.#c
    return change <= USUAL_CHANGE * lowerMedian(sum.notesOf(range, sites()).map(notes => notes.change))
  }

  #newOuterStep(range: Range): OuterStep {
    return new OuterStep({ directions: this.#directions, influence: this.#c.influence }, range)
  }

  /**
   * Builds an update from the selected entries.
   * @param gain the factor on the selected values
   * @param factor the same factor without clipping
   */
  #update(range: Range, selected: { chunks: CodedChunk[]; norm: number }, gain: number, factor: number): Extracted {
    const { schedule, contribution } = this.#c
    const { change, statistics, outer } = this.#accounts.get(range)!
    const level = (magnitude: number): number => Math.fround(onGrid(gain * magnitude))
    const chunks = selected.chunks.map(chunk => {
      const [low, high] = [level(chunk.low), level(chunk.high)]
      return { ...chunk, low, high, count: low + high > 0 ? chunk.count : 0 }
    })
    const growth = growthOver(schedule.period)
    const claims = { weight: contribution?.weight() ?? 0, affordable: schedule.affordable }
    const notes = { statistics, change, sketches: outer.sketches, directions: new Int8Array() }
    return { part: range, chunks, size: selected.norm / growth, scale: factor * growth, ...claims, ...notes }
  }

  /** Stores what the update leaves unsent. @returns whether it has entries */
  async #subtract({ part: range, chunks }: Extracted, unsent: Vector, gain: number): Promise<boolean> {
    const filled = chunks.filter(({ count }) => count > 0)
    const { clock, random } = this.#c
    const stored = this.#accounts.get(range)!.unsent
    let next = 0
    await inTurns(clock, cutSpan({ start: 0, end: range.length }, CHUNK), ({ start, end }) => {
      while (next < filled.length && filled[next]!.start < end) subtract(unsent, filled[next++]!, 1 / gain)
      narrow(unsent.subarray(start, end), stored.subarray(start, end), random.next())
    })
    return filled.length > 0
  }

  /**
   * Returns the factor, at most 1, that brings the selected values within `UpdateBound`. The first updates only
   * announce their size, so that a site with a wrong learning rate is clipped from the start.
   */
  #allowed({ norm }: { norm: number }, byPeaks: boolean): number {
    const { bound, sum, transport, ranges, sites, schedule } = this.#c
    bound.meet([transport.id, ...sites()])
    const limit =
      bound.limitFor(transport.id, byPeaks) ??
      (sites().length > 1 && sum.count(sum.own.id) < ranges.length ? 0 : Infinity)
    return Math.min(1, (limit * growthOver(schedule.period)) / (norm || 1))
  }

  #watchClipping(allowed: number): void {
    const { telemetry, ranges } = this.#c
    this.#clipped = allowed < 1 / 2 ? this.#clipped + 1 : Math.min(this.#clipped, Math.max(0, this.#clipped - 1))
    if (this.#clipped < ODD_PASSES * ranges.length) return
    this.#clipped = -Infinity
    const message =
      "This site's updates are several times as large as the others', so they hardly count. Compare the sites' learning rates and inputs"
    warn(telemetry, 'updates-clipped', message)
  }

  #watchSilence(hasSent: boolean): void {
    const { telemetry, ranges, traffic } = this.#c
    if (hasSent) this.#silent = -Infinity
    if (traffic.latest.distance === 0 || ++this.#silent !== ODD_PASSES * ranges.length) return
    const message = `This site's changes stay below ${GRID.toPrecision(1)}, the least that sparse averaging sends. Raise the learning rate, or use averaging.algorithm=pairwise`
    warn(telemetry, 'updates-too-small', message)
  }
}

const newAccount = (unsent: Uint16Array, outer: OuterStep): Account => ({
  unsent,
  retained: [],
  outer,
  change: 0,
  statistics: new Float32Array(),
  isClipped: false,
  phase: 'training',
})
