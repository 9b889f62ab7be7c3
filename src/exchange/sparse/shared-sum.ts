import { freeBytes, rawBytes } from '../../core/bytes/raw-bytes.ts'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { LOGS, type LogCounts, retireLogs } from '../../core/events/log-counts.ts'
import { remember } from '../../core/math/remember.ts'
import { Condition } from '../../core/time/condition.ts'
import { Semaphore } from '../../core/time/semaphore.ts'
import { type Simd, simdFor } from '../../core/vectors/arena.ts'
import {
  hashesOf,
  hashLong,
  type LongSource,
  type LongVector,
  type RangeHash,
  readRange,
  writeRange,
} from '../../core/vectors/long-vector.ts'
import { copyVector, sumOfSquares } from '../../core/vectors/vector.ts'
import type { PeerId } from '../../network/transport.ts'
import type { AveragerComponents } from '../averager.ts'
import { addExactly } from './entries.ts'
import { type SparseMemory, sparseMemory } from './memory.ts'
import { cutSpan, inTurns, type Range, TURN } from './ranges.ts'
import type { Update } from './update.ts'
import { type Log, logOf, type SignedUpdate, UpdateStore } from './update-store.ts'

/**
 * Returns the bytes of updates that a site stores for a model of this length. A site that lacks many more gets the
 * model sooner by fetching it.
 */
export const storedBytes = (length: number): number => Math.max(2 ** 25, Math.min(2 ** 28, 2 * length), length / 2)

const MOST_SITES = 256

export interface SparseComponents extends AveragerComponents {
  ranges: readonly Range[]
  /** The other sites that are present. */
  sites(): readonly PeerId[]
}

/** What a site's latest updates of a range said beside their changes. */
export type Notes = Pick<Update, 'statistics' | 'change' | 'sketches' | 'directions' | 'sums'>

/** What a site's latest update said about the site. */
type Claims = Pick<Update, 'weight' | 'affordable' | 'linkMs'>

/**
 * The shared model of `sparse` averaging as this site knows it: the starting parameters plus all updates that it holds.
 * An update stays *pending*, in its coded form, until its range of the model is *folded*, which adds it to `values`.
 */
export class SharedSum {
  readonly memory: SparseMemory
  /** The shared model's parameters, without the updates in `pending`. */
  readonly values: Float32Array<SharedArrayBuffer>
  /** The SIMD loops that can reach `memory`, if it is an arena. */
  readonly simd: Simd | undefined
  /** The updates that are not folded yet, by the index of their range. A merged one has no author. */
  readonly pending: (Update & { author: PeerId | undefined })[][]
  /**
   * A condition that is notified at each update, and whenever something else happens that a task of `sparse` may wait
   * for.
   */
  readonly changed: Condition
  /** The shared model's version, which includes the updates in `pending`. Its base is empty before `reset`. */
  version: LogCounts = { base: '', counts: {} }
  /** Known hashes by version object: those of `values` until they change, and those of each copy that was made. */
  readonly hashes = new WeakMap<LogCounts, readonly RangeHash[] | undefined>()
  store = new UpdateStore(0)
  /** The log that this site writes. */
  own!: Log
  /** The Euclidean norm of the values at `reset`. */
  norm = 0
  readonly #c: SparseComponents
  readonly #notes: Map<PeerId, Notes>[]
  readonly #claims = new Map<PeerId, Claims>()
  /** Lets only one of `reset`, `fold` and `copy` run at a time. */
  readonly #turns = new Semaphore(1)
  /** For each copy that awaits its turn: the updates that were pending when it was asked for. */
  readonly #awaitedCopies: ReadonlySet<Update>[] = []

  constructor(components: SparseComponents) {
    const { ranges, clock } = components
    this.#c = components
    const total = ranges.reduce((sum, { length }) => sum + length, 0)
    this.memory = sparseMemory(components.parameters, total)
    this.values = this.memory.allocateLong(total)
    this.simd = simdFor(0, this.memory.allocate(1))
    this.pending = ranges.map(() => [])
    this.#notes = ranges.map(() => new Map())
    this.changed = new Condition(clock)
  }

  /** Returns how many updates of a log the model holds. */
  count(log: string): number {
    return this.version.counts[log] ?? 0
  }

  of({ offset, length }: Range): Float32Array<SharedArrayBuffer> {
    return this.values.subarray(offset, offset + length)
  }

  /** Starts again from given values, or from the trainer's, with a new log: see `SharedModel.reset`. */
  reset(version?: LogCounts, values?: LongSource): Promise<void> {
    const { ranges, parameters, clock, transport, random } = this.#c
    return this.#turns.run(async () => {
      this.hashes.delete(this.version)
      this.version = { base: '', counts: {} }
      if (values) for (const range of ranges) await this.#inTurn(readRange(values, range.offset, this.of(range)))
      else await Promise.all(ranges.map(range => parameters.snapshot(range.offset, this.of(range))))
      const shards = version ? undefined : await this.#hashShards()
      let squares = 0
      await inTurns(clock, cutSpan({ start: 0, end: this.values.length }, TURN), ({ start, end }) => {
        squares += sumOfSquares(this.values.subarray(start, end))
      })
      this.norm = Math.sqrt(squares)
      this.store = new UpdateStore(storedBytes(this.values.length))
      for (const updates of this.pending) updates.length = 0
      for (const notes of this.#notes) notes.clear()
      // The random stream is the same after a restart, and the date may be the same after a reset.
      this.own = logOf({ author: transport.id, session: `${Math.floor(clock.date())}-${random.integer(2 ** 30)}` })
      this.version = structuredClone(version) ?? {
        base: sha256Of(...shards!.map(({ sha256 }) => sha256)).slice(0, 16),
        counts: {},
      }
      this.hashes.set(this.version, shards ?? hashesOf(values))
    })
  }

  /** Hashes the values shard by shard, as a joiner needs them. */
  async #hashShards(): Promise<RangeHash[]> {
    const hashes: RangeHash[] = []
    for (const { offset, length } of this.#c.shards) {
      hashes.push({ offset, length, sha256: await hashLong(this.values, this.#c.clock, { offset, length }) })
      if (this.values.length > TURN) await this.#c.clock.turn()
    }
    return hashes
  }

  /** Adds an update to the model, where it is pending until its range is folded. It must be the next of its log. */
  add(signed: SignedUpdate, update: Update): void {
    const { id, author } = signed.log
    this.hashes.delete(this.version)
    delete this.version.counts[id] // the latest log comes last
    this.version.counts[id] = signed.number + 1
    if (signed.number === 0) retireLogs(this.version, LOGS.listed)
    this.store.add(signed)
    this.pending[update.part.index]!.push({ ...update, author })
    this.#note(author, update)
    this.changed.notifyAll()
  }

  /**
   * Adds a merged update, which stands for the updates of all other sites up to these counts. Its notes count as those
   * of each site.
   */
  addMerged(update: Update, counts: LogCounts['counts']): void {
    this.hashes.delete(this.version)
    this.version.isInexact = true
    for (const [log, count] of Object.entries(counts)) {
      if (log === this.own.id || count <= this.count(log)) continue
      delete this.version.counts[log] // the latest log comes last
      this.version.counts[log] = count
      this.store.forget(log)
    }
    retireLogs(this.version, LOGS.listed)
    this.pending[update.part.index]!.push({ ...update, author: undefined })
    for (const site of this.#c.sites()) this.#note(site, { ...update, weight: this.claimsOf(site)?.weight ?? 0 })
    this.changed.notifyAll()
  }

  #note(author: PeerId, update: Update): void {
    const notes = this.#notes[update.part.index]!
    const sums = (update.sums.length === 0 && notes.get(author)?.sums) || update.sums.slice()
    const directions = (update.directions.length === 0 && notes.get(author)?.directions) || update.directions
    const { statistics, change, sketches, weight, affordable, linkMs } = update
    remember(notes, author, { statistics, change, sketches, directions, sums }, MOST_SITES)
    remember(this.#claims, author, { weight, affordable, linkMs }, MOST_SITES)
  }

  claimsOf(site: PeerId): Claims | undefined {
    return this.#claims.get(site)
  }

  /** Returns the notes on a range from each of these sites that has sent some, in the same order at every site. */
  notesOf(range: Range, sites: readonly PeerId[]): Notes[] {
    return sites.toSorted().flatMap(site => this.#notes[range.index]!.get(site) ?? [])
  }

  /** Moves a range's pending updates into `values`, and returns them. */
  fold(range: Range): Promise<SharedSum['pending'][number]> {
    return this.#turns.run(async () => {
      this.hashes.delete(this.version)
      const [pending, [copied]] = [this.pending[range.index]!, this.#awaitedCopies]
      const updates = pending.splice(0, copied ? pending.filter(each => copied.has(each)).length : pending.length)
      await this.#addUp(range, this.of(range), updates)
      this.changed.notifyAll()
      return updates
    })
  }

  /** Copies the model with the updates that it has now, so that a checkpoint holds none of a later step. */
  copy(into: LongVector): Promise<LogCounts> {
    const asked = { of: this.version, version: structuredClone(this.version), updates: new Set(this.pending.flat()) }
    this.#awaitedCopies.push(asked.updates)
    return this.#turns.run(async () => {
      this.#awaitedCopies.shift()
      const wasReset = asked.of !== this.version
      const version = wasReset ? structuredClone(this.version) : asked.version
      const pending = this.pending.map(updates => updates.filter(each => wasReset || asked.updates.has(each)))
      this.hashes.set(version, this.hashes.get(this.version))
      const buffer = new Float32Array(Math.max(...this.#c.ranges.map(({ length }) => length)))
      for (const range of this.#c.ranges) {
        const updates = pending[range.index]!
        const values = updates.length > 0 ? buffer.subarray(0, range.length) : this.of(range)
        if (updates.length > 0) {
          copyVector(values, this.of(range))
          await this.#addUp(range, values, updates)
        }
        await this.#inTurn(writeRange(into, range.offset, values))
      }
      freeBytes(rawBytes(buffer))
      return version
    })
  }

  async #addUp(range: Range, values: Float32Array, updates: readonly Update[]): Promise<void> {
    const { clock, transport, sites } = this.#c
    await inTurns(
      clock,
      // Sorted, so that each span is read from memory once.
      updates.flatMap(({ chunks }) => chunks).sort((a, b) => a.start - b.start),
      chunk => addExactly(values, chunk, this.simd),
    )
    // Statistics get the plain mean: a sum of late changes could make a variance negative.
    const notes = this.notesOf(range, [transport.id, ...sites()])
    let at = 0
    for (const { start, end } of notes.length > 0 ? range.statistics : [])
      for (let i = start; i < end; i++, at++)
        values[i] = notes.reduce((sum, { statistics }) => sum + statistics[at]!, 0) / notes.length
  }

  async #inTurn(copying: Promise<void>): Promise<void> {
    await copying
    if (this.values.length > TURN) await this.#c.clock.turn()
  }
}
