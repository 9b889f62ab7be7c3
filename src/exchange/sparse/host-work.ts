import { Semaphore } from '../../core/time/semaphore.ts'
import { addScaled, blend, copyVector, roughSumOfSquares, triad } from '../../core/vectors/vector.ts'
import type { AveragerComponents } from '../averager.ts'
import { ChangeSample } from './change-sample.ts'
import { Directions, directionsLength } from './directions.ts'
import { discount, subtract } from './entries.ts'
import { MOMENT_SHARE, MomentSums, type OwnSums } from './moment-sums.ts'
import { type Block, CHUNK, cutSpan, inTurns, type Range, type Span, statisticsOf, tensorAt } from './ranges.ts'
import { Selector } from './selection.ts'
import type { SharedSum } from './shared-sum.ts'
import { addUnsent, narrow, newUnsent, widen } from './unsent.ts'
import {
  type ExtractInit,
  type Extraction,
  MOST_SQUARES,
  type OnMeasured,
  type RebaseInit,
  type Selection,
  type Sent,
  type SparseWork,
} from './work.ts'

/**
 * The limit on ranges under way, each of which needs a buffer: `least`, or more if they hold at most `values` values
 * together.
 */
const BUFFERS = { least: 3, values: 2 ** 23 }

type Vector = Float32Array<SharedArrayBuffer>

export interface WorkComponents extends Pick<AveragerComponents, 'parameters' | 'clock' | 'random'> {
  ranges: readonly Range[]
  sum: Pick<SharedSum, 'memory' | 'simd' | 'of' | 'fold'>
  transport: { id: string }
  onMeasured: OnMeasured
}

/** The state of one range of the model. */
interface Account {
  /** The change that is not published yet, for error feedback. Only the trained values mean anything. */
  unsent: Uint16Array
  /** The share of the unsent change that the last rebase left in the trainer, by tensor. */
  retained: (Span & { share: number })[]
  samples: ChangeSample[]
}

interface Buffers {
  values: Vector
  moments?: Vector
}

/** A range under way. */
interface Snapshot {
  buffers: Buffers
  values: Vector
  moments?: { second: Vector; own: OwnSums }
}

/** The `SparseWork` that computes in this thread, on copies of the trainer's values. It serves every trainer. */
export class HostWork implements SparseWork {
  readonly capacity: number
  readonly waitsForTrainer = false
  readonly #c: WorkComponents
  readonly #longest: number
  readonly #selector: Selector
  readonly #change: Vector
  readonly #baseChunk: Vector
  readonly #directions: Directions
  readonly #moments: MomentSums
  /** The state of each range, which is created at its first update. A site that trains alone needs none. */
  readonly #accounts = new Map<Range, Account>()
  readonly #snapshots = new Map<Range, Snapshot>()
  readonly #free: Buffers[] = []
  /**
   * The unsent change of one range at a time, in float32. Each chunk is widened into it when it is first needed, and
   * `subtract` narrows it again, both while it is in the cache.
   */
  #widened: Vector | undefined
  readonly #widening = new Semaphore(1)

  constructor(components: WorkComponents) {
    const { ranges, sum, clock } = components
    const { allocate } = sum.memory
    this.#c = components
    this.#longest = Math.max(...ranges.map(({ length }) => length))
    this.capacity = Math.max(BUFFERS.least, BUFFERS.values / this.#longest)
    this.#selector = new Selector({ ...components, allocate }, this.#longest)
    const blocks = ranges.flatMap(range => range.blocks)
    this.#change = allocate(blocks.reduce((most, { start, end }) => Math.max(most, end - start), 1))
    this.#directions = new Directions(ranges, allocate)
    this.#baseChunk = allocate(CHUNK)
    this.#moments = new MomentSums(ranges, allocate, clock)
  }

  async snapshot(range: Range, withMoments: boolean): Promise<{ step: number; hasMoments: boolean }> {
    const snapshot = this.#hold(range)
    const [{ step }, second] = await Promise.all([
      this.#c.parameters.snapshot(range.offset, snapshot.values),
      withMoments ? this.#readMoments(range, snapshot.buffers) : undefined,
    ])
    if (second) snapshot.moments = { second, own: await this.#moments.measure(range, second) }
    return { step, hasMoments: second !== undefined }
  }

  exclusively<T>(range: Range, task: () => Promise<T>): Promise<T> {
    const { memory } = this.#c.sum
    return this.#widening.run(async () => {
      const account = this.#accounts.get(range) ?? {
        unsent: newUnsent(range.length, memory.allocateLong),
        retained: [],
        samples: newSamples(range),
      }
      this.#accounts.set(range, account)
      this.#widened ??= memory.allocate(this.#longest)
      this.#measure(range, account.unsent) // the other sites have delivered what `discount` took off
      return await task()
    })
  }

  async extract(range: Range, init: ExtractInit): Promise<Extraction> {
    const { samples } = this.#accounts.get(range)!
    const { values, moments } = this.#snapshots.get(range)!
    const directions = new Int8Array(init.proposes ? directionsLength(range) : 0)
    let squares = 0
    await inTurns(this.#c.clock, range.blocks, block => {
      squares += this.#accumulate(range, block, init, init.proposes ? directions : undefined)
    })
    return {
      ...(await this.#select(range, init.density, true)),
      squares,
      statistics: statisticsOf(range, values),
      sketches: Uint8Array.from(range.matrices.flatMap(tensor => [...samples[tensor]!.sketch])),
      directions,
      sums: moments?.own.codes ?? new Uint8Array(),
    }
  }

  async extractRest(range: Range, density: number, factors: readonly number[] | undefined): Promise<Selection> {
    await inTurns(this.#c.clock, range.chunks, chunk => this.#widen(range, chunk))
    if (factors)
      await inTurns(this.#c.clock, range.blocks, ({ start, end, tensor }) => {
        const unsent = this.#widened!.subarray(start, end)
        blend(unsent, factors[tensor]!, unsent, 0)
      })
    return await this.#select(range, density, factors !== undefined)
  }

  async subtract(range: Range, { chunks, scale, steps }: Sent): Promise<void> {
    const { clock, random } = this.#c
    const [unsent, stored] = [this.#widened!.subarray(0, range.length), this.#accounts.get(range)!.unsent]
    let next = 0
    await inTurns(clock, cutSpan({ start: 0, end: range.length }, CHUNK), ({ start, end }) => {
      while (next < chunks.length && chunks[next]!.start < end) subtract(unsent, chunks[next++]!, scale)
      narrow(unsent.subarray(start, end), stored.subarray(start, end), random.next())
    })
    this.#measure(range, unsent, steps)
  }

  async mixMoments(range: Range, others: readonly Uint8Array[]): Promise<void> {
    const { moments } = this.#snapshots.get(range)!
    if (!moments) return
    const { second, own } = moments
    await this.#moments.aimAtSwarm(range, second, own, others)
    const shares = { first: 0, second: MOMENT_SHARE }
    await this.#c.parameters.mixMoments?.(range.offset, { first: second.subarray(0, 0), second }, shares)
  }

  async rebase(range: Range, { discounts, retained }: RebaseInit): Promise<{ moved: Promise<number> }> {
    const { sum, clock, parameters, transport } = this.#c
    const spans = cutSpan({ start: 0, end: range.length }, CHUNK)
    const hasSnapshot = this.#snapshots.has(range)
    const { values } = this.#snapshots.get(range) ?? this.#hold(range)
    if (!hasSnapshot)
      await inTurns(clock, spans, span => copyVector(values.subarray(span.start), this.#base(range, span)))
    const others = (await sum.fold(range)).filter(({ author }) => author !== transport.id)
    const account = this.#accounts.get(range)
    if (account && discounts)
      await inTurns(
        clock,
        others.flatMap(({ chunks }) => chunks),
        chunk => {
          const scale = discounts[tensorAt(range, chunk)]!
          if (scale > 0) discount(account.unsent, chunk, scale, sum.simd)
        },
      )
    if (account) account.retained = retained?.map((share, i) => ({ ...range.tensors[i]!, share })) ?? []
    await inTurns(clock, spans, span => {
      const delta = values.subarray(span.start, span.end)
      triad(delta, this.#base(range, span), delta, -1)
    })
    const { step } = await parameters.apply(range.offset, values, 1)
    return { moved: Promise.resolve(step) }
  }

  async absorb(range: Range): Promise<void> {
    await this.#c.sum.fold(range)
  }

  release(range: Range): void {
    const snapshot = this.#snapshots.get(range)
    if (snapshot) this.#free.push(snapshot.buffers)
    this.#snapshots.delete(range)
  }

  forget(): void {
    for (const [range, account] of this.#accounts) {
      account.unsent.fill(0)
      account.samples = newSamples(range)
    }
  }

  #hold(range: Range): Snapshot {
    const buffers = this.#free.pop() ?? { values: this.#c.sum.memory.allocate(this.#longest) }
    const snapshot = { buffers, values: buffers.values.subarray(0, range.length) }
    this.#snapshots.set(range, snapshot)
    return snapshot
  }

  async #readMoments(range: Range, buffers: Buffers): Promise<Vector | undefined> {
    const { parameters, sum } = this.#c
    if (!parameters.readMoments) return undefined
    buffers.moments ??= sum.memory.allocate(this.#longest)
    const second = buffers.moments.subarray(0, range.length)
    return (await parameters.readMoments(range.offset, { first: second.subarray(0, 0), second })) ? second : undefined
  }

  /** Computes at most a chunk of the trainer's base, valid until the next call. */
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

  #widen(range: Range, { start, end }: Span): Vector {
    const into = this.#widened!.subarray(start, end)
    widen(this.#accounts.get(range)!.unsent.subarray(start, end), into)
    return into
  }

  /** Adds the trainer's change of a block to what is unsent. @returns the sum of its squares as the trainer made it */
  #accumulate(range: Range, block: Block, { rates, heard }: ExtractInit, proposed: Int8Array | undefined): number {
    const own = this.#snapshots.get(range)!.values
    const change = this.#change.subarray(0, block.end - block.start)
    const chunks = cutSpan(block, CHUNK)
    const partOf = ({ start, end }: Span): Float32Array => change.subarray(start - block.start, end - block.start)
    for (const chunk of chunks) triad(partOf(chunk), own.subarray(chunk.start, chunk.end), this.#base(range, chunk), -1)
    const squares = roughSumOfSquares(change)
    // The trainer reports its own divergence, and the others must not get it.
    if (!(squares < MOST_SQUARES)) {
      for (const chunk of chunks) this.#widen(range, chunk)
      return 0
    }
    const sample = this.#accounts.get(range)!.samples[block.tensor]!
    const putBack = rates && this.#directions.takeOut(block, change, heard, proposed)
    if (putBack) {
      sample.onCompared(block.start, change)
      putBack(rates[block.tensor]!.leading, rates[block.tensor]!.rate)
    }
    sample.onChange(block.start, change)
    for (const chunk of chunks) addScaled(this.#widen(range, chunk), partOf(chunk), 1)
    return squares
  }

  /** @param hasChanged whether the widened values differ from the stored ones, by something that was not delivered */
  #select(range: Range, density: number, hasChanged: boolean): Promise<Selection> {
    const unsent = this.#widened!.subarray(0, range.length)
    if (hasChanged) for (const sample of this.#accounts.get(range)!.samples) sample.onUnsent(unsent, 0)
    return this.#selector.select(range, unsent, density)
  }

  /** Counts what has left the unsent change as delivered, and reports the samples. */
  #measure(range: Range, unsent: Float32Array | Uint16Array, steps?: number): void {
    const { samples } = this.#accounts.get(range)!
    for (const sample of samples) sample.onUnsent(unsent, 1)
    const sums = samples.map(sample => sample.sums(steps !== undefined))
    this.#c.onMeasured(range, sums, steps)
  }
}

const newSamples = ({ tensors }: Range): ChangeSample[] => tensors.map(span => new ChangeSample(span))
