import { warn } from '../../core/events/telemetry.ts'
import { collectSeldom } from '../../core/machine/external-memory.ts'
import { lowerMedian } from '../../core/math/median.ts'
import { Semaphore } from '../../core/time/semaphore.ts'
import { type DeviceComponents, DeviceWork } from './device-work.ts'
import { GRID, onGrid } from './entries.ts'
import { HostWork } from './host-work.ts'
import type { SparseState } from './inbox.ts'
import { meanOver, OuterStep, waitedSteps } from './outer-step.ts'
import { signedBytes } from './protocol.ts'
import type { Range } from './ranges.ts'
import type { SparseComponents } from './shared-sum.ts'
import { encodeUpdate, type Update } from './update.ts'
import { growthOver } from './update-bound.ts'
import type { SignedUpdate } from './update-store.ts'
import type { Selection, SparseWork } from './work.ts'

/** A final flush leaves about this share of a range's whole change unsent, by its norm. */
const REMAINDER = 0.05

/** The multiple of the other sites' median change up to which this site's change counts as usual. */
const USUAL_CHANGE = 2

/** The number of passes over the model with updates that are too small or too large, before the user is told. */
const ODD_PASSES = 5

/** This site's state for one range of the model. */
interface Account {
  outer: OuterStep
  /** The size of the change in the latest update during training. The statistics are from that update too. */
  change: number
  statistics: Float32Array
  /** Whether the bound has discarded some of the latest update. */
  isClipped: boolean
  /** Whether the range is still trained, is sending its unsent change after the last step, or has no more to send. */
  phase: 'training' | 'flushing' | 'flushed'
}

/**
 * Makes the decisions of `sparse` averaging about one site's own training, and leaves the arithmetic to a `SparseWork`.
 * `extract` turns the trainer's change of a range of the parameters into an update of its largest entries, and saves
 * the rest for later as the *unsent change*. `publish` adds the update to the shared model, and `rebase` moves the
 * trainer onto that model.
 */
export class OwnChange {
  readonly #c: SparseComponents & SparseState & DeviceComponents
  #work: SparseWork
  /** Resolves when the trainer has taken the arithmetic on, or declined. */
  #offered: Promise<void> | undefined
  /** The rebases under way. The work changes only between them, since two must not fold one range at once. */
  readonly #rebasing = new Set<Promise<unknown>>()
  /** The state of each range, which is created at its first update. A site that trains alone needs none. */
  readonly #accounts = new Map<Range, Account>()
  readonly #numbering = new Semaphore(1)
  /** The number of updates without entries despite a change. It is -Infinity once any update has had entries. */
  #silent = 0
  /** The number of heavily clipped updates, less the later normal ones. It is -Infinity once the user was warned. */
  #clipped = 0

  /** @param step returns the number of steps that the trainer has reported */
  constructor(components: SparseComponents & SparseState, step: () => number) {
    this.#c = {
      ...components,
      step,
      onMeasured: (range, ...measured) => this.#accounts.get(range)?.outer.onMeasured(...measured),
      onSpent: (ms, device) => components.schedule.onTrainerWork(ms, device !== 'cpu'),
    }
    this.#work = new HostWork(this.#c)
    // Such a trainer holds its model in another process.
    if (components.parameters.workSparse) collectSeldom()
  }

  /** What the publisher may ask of the arithmetic directly. */
  get work(): Pick<SparseWork, 'capacity' | 'waitsForTrainer' | 'absorb' | 'release'> {
    return this.#work
  }

  /** The share of this site's change that has been published: see `Delivery.delivered`. */
  get delivered(): number | undefined {
    return meanOver(this.#tensors, ({ delivered }) => delivered!)
  }

  /** The norm of the unsent change over that of the whole change. */
  get remainder(): number {
    return meanOver(this.#tensors, ({ remainder }) => remainder) ?? 0
  }

  /** The mean number of steps for which a change has lately waited for an update. */
  get waitedSteps(): number | undefined {
    return meanOver(this.#tensors, waitedSteps)
  }

  get #tensors(): OuterStep['tensors'] {
    return [...this.#accounts.values()].flatMap(({ outer }) => outer.tensors)
  }

  /** Drops the unsent change and the measurements. Call it when the trainer has been given other parameters. */
  forget(): void {
    this.#work.forget()
    for (const [range, account] of this.#accounts) account.outer = new OuterStep(this.#c.influence, range)
  }

  /**
   * Begins an update: see `SparseWork.snapshot`. The first one offers the arithmetic to the trainer, which has made a
   * step by then, and so knows how much memory it has left. Until then there is no unsent change to hand over.
   */
  async snapshot(range: Range, withMoments: boolean): ReturnType<SparseWork['snapshot']> {
    if (this.#c.parameters.workSparse) await this.#offer()
    return await this.#work.snapshot(range, withMoments)
  }

  #offer(): Promise<void> {
    this.#offered ??= DeviceWork.open(this.#c).then(
      async work => {
        while (this.#rebasing.size > 0) await Promise.allSettled(this.#rebasing)
        this.#work = work ?? this.#work
      },
      (error: unknown) => {
        this.#offered = undefined // A loop that has diverged may be given another model, and go on.
        throw error
      },
    )
    return this.#offered
  }

  /**
   * Adds the site's change of a range up to its snapshot to what is unsent, and takes the largest entries out of that.
   * @param init `steps` counts from the range's last update, and `proposes` says whether this update carries directions
   */
  extract(range: Range, init: { density: number; steps: number; proposes: boolean }): Promise<Update> {
    const { influence, sum, transport, sites, traffic } = this.#c
    const { density, steps, proposes } = init
    return this.#work.exclusively(range, async () => {
      const account = this.#accounts.get(range) ?? newAccount(new OuterStep(influence, range))
      const { outer } = account
      this.#accounts.set(range, account)
      account.phase = 'training'
      outer.prepare(sum.notesOf(range, sites()), steps)
      const notes = sum.notesOf(range, [transport.id, ...sites()])
      const heard = notes.map(({ directions }) => directions).filter(({ length }) => length > 0)
      const rates = influence.isAutomatic ? outer.tensors : undefined
      const found = await this.#work.extract(range, { density, rates, heard, proposes })
      traffic.latest.distance = Math.sqrt(found.squares / range.length)
      outer.sketches = found.sketches
      account.statistics = found.statistics
      account.change = Math.sqrt(found.squares) / growthOver(steps)
      const { factor } = influence
      const isAlike = this.#c.isAlike?.() ?? false
      const allowed = this.#allowed(found, isAlike)
      // What the bound cuts off only has to wait, if the site's setup is like the others' and it has more to learn, or
      // if a slow link has made its few entries large.
      const isBacklog = allowed < 1 && this.#c.schedule.isSlow && this.#isUsual(range, account.change)
      const isSuspect = !(isAlike || isBacklog)
      // The further beyond the limit, the likelier a mistake, which would do harm even at the limit.
      const gain = factor * allowed ** (isSuspect ? 2 : 1)
      const update = this.#update(range, found, gain, factor)
      this.#watchSilence(await this.#subtract(update, isSuspect ? gain : factor, steps))
      traffic.latest.outerRate = influence.explicitRate ?? meanOver(this.#tensors, ({ rate }) => rate) ?? 1
      account.isClipped = isSuspect && allowed > 0 && allowed < 1
      if (allowed > 0) this.#watchClipping(isSuspect ? allowed : 1)
      if (isSuspect && allowed > 0 && allowed < 1 / 2) account.phase = 'flushed'
      return { ...update, directions: found.directions, sums: found.sums }
    })
  }

  /** Whether `extractRest` has something worth sending. */
  hasRest(range: Range): boolean {
    const account = this.#accounts.get(range)
    return (
      account !== undefined &&
      account.phase !== 'flushed' &&
      (meanOver(account.outer.tensors, ({ remainder }) => remainder) ?? 0) > REMAINDER
    )
  }

  /** Takes more entries out of the unsent change. Call it after the last step, and only while `hasRest` is true. */
  extractRest(range: Range, density: number): Promise<Update> {
    return this.#work.exclusively(range, async () => {
      const account = this.#accounts.get(range)!
      // The flush leaves the outer learning rate out. No step corrects an overshoot after it, and on a slow link it
      // holds the change of many steps.
      const factors = account.phase === 'training' ? account.outer.tensors.map(({ rate }) => 1 / rate) : undefined
      const selected = await this.#work.extractRest(range, density, factors)
      const { factor } = this.#c.influence
      // The unsent change holds many periods, so it may well be clipped. What that leaves stays unsent.
      const update = this.#update(range, selected, factor * this.#allowed(selected, true), factor)
      account.phase = (await this.#subtract(update, factor, undefined)) ? 'flushing' : 'flushed'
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

  /** Moves the second moments of a range's snapshot towards those of the other sites, if both are known. */
  async mixMoments(range: Range): Promise<void> {
    const { sum, sites } = this.#c
    const others = sum.notesOf(range, sites()).flatMap(({ sums }) => (sums.length > 0 ? [sums] : []))
    if (others.length > 0) await this.#work.mixMoments(range, others)
  }

  /**
   * Moves the trainer onto the shared model, with all updates that have arrived: see `SparseWork.rebase`. A share of the
   * unsent change stays in the trainer. Without it, the trainer would learn the same again while that change waits, and
   * all of it would arrive in the end.
   */
  rebase(range: Range): ReturnType<SparseWork['rebase']> {
    const account = this.#accounts.get(range)
    const rebasing = this.#work.rebase(range, {
      discounts: account?.phase === 'training' ? account.outer.tensors.map(({ discount }) => discount) : undefined,
      // A clipped site retains nothing, since that would hide how far it pulls from the shared model.
      retained: account?.isClipped === false ? account.outer.tensors.map(({ retained }) => retained) : undefined,
    })
    const forget = (): boolean => this.#rebasing.delete(rebasing)
    this.#rebasing.add(rebasing)
    rebasing.then(forget, forget)
    return rebasing
  }

  #isUsual(range: Range, change: number): boolean {
    const { sum, sites } = this.#c
    return change <= USUAL_CHANGE * lowerMedian(sum.notesOf(range, sites()).map(notes => notes.change))
  }

  /**
   * Builds an update from the selected entries.
   * @param gain the factor on the selected values
   * @param factor the same factor without clipping
   */
  #update(range: Range, selected: Selection, gain: number, factor: number): Update {
    const { schedule, contribution } = this.#c
    const { change, statistics, outer } = this.#accounts.get(range)!
    const level = (magnitude: number): number => Math.fround(onGrid(gain * magnitude))
    const chunks = selected.chunks.map(chunk => {
      const [low, high] = [level(chunk.low), level(chunk.high)]
      return { ...chunk, low, high, count: low + high > 0 ? chunk.count : 0 }
    })
    const growth = growthOver(schedule.period)
    const { affordable, pace } = schedule
    const claims = { weight: contribution?.weight() ?? 0, affordable, linkMs: pace.claimedMs }
    const notes = { statistics, change, sketches: outer.sketches, directions: new Int8Array(), sums: new Uint8Array() }
    return { part: range, chunks, size: selected.norm / growth, scale: factor * growth, ...claims, ...notes }
  }

  /** Stores what the update leaves unsent. @returns whether it has entries */
  async #subtract({ part: range, chunks }: Update, gain: number, steps: number | undefined): Promise<boolean> {
    const filled = chunks.filter(({ count }) => count > 0)
    await this.#work.subtract(range, { chunks: filled, scale: 1 / gain, steps })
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

const newAccount = (outer: OuterStep): Account => ({
  outer,
  change: 0,
  statistics: new Float32Array(),
  isClipped: false,
  phase: 'training',
})
