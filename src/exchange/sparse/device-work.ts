import { freeBytes } from '../../core/bytes/raw-bytes.ts'
import { Semaphore } from '../../core/time/semaphore.ts'
import { type SparseCall, sharedFloats } from '../../core/vectors/parameters.ts'
import { allFinite, sumOfSquares } from '../../core/vectors/vector.ts'
import { Answer, callOf } from './device-calls.ts'
import {
  type Arrival,
  callWithEntries,
  entriesIn,
  openingCall,
  type PickedWords,
  readSelection,
  sampleSumsOf,
  scalesOf,
  sketchesOf,
} from './device-tables.ts'
import { directionsLength, encodePairs, startingPairs } from './directions.ts'
import type { WorkComponents } from './host-work.ts'
import { codeMeans, type OwnSums, sumsLength, swarmFactors } from './moment-sums.ts'
import { CHUNK, cutSpan, edgesOf, lengthOf, type Range, statisticsOf } from './ranges.ts'
import { quotasOf } from './selection.ts'
import {
  type ExtractInit,
  type Extraction,
  MOST_SQUARES,
  type RebaseInit,
  type Selection,
  type Sent,
  type SparseWork,
} from './work.ts'

/**
 * The limit on ranges under way: `least`, or that `share` of all. A range is under way for up to four steps, and a
 * large model's period has ten.
 */
const UNDER_WAY = { least: 10, share: 0.4 }

/** The most values in one call that loads the shared model. */
const LOADED = 2 ** 22

export interface DeviceComponents extends WorkComponents {
  /** The number of steps that the trainer has reported. */
  step(): number
  /** Hears for how long a call has kept the trainer from its steps, and on what type of device. */
  onSpent(ms: number, device: string): void
}

/** What this side knows of the device's state for one range. */
class Account {
  /** How the device's copy of the shared model stands: `behind` if it lacks more than `arrivals`. */
  copy: 'missing' | 'behind' | 'current' = 'missing'
  arrivals: Arrival[] = []
  /** Orders the folds, since the copy must be loaded between two of them. */
  readonly folds = new Semaphore(1)
  /** The subtraction that travels with the next rebase. */
  sent: Sent | undefined
  /** The latest selection, until its subtraction has left. */
  picked: { words: PickedWords; answer: Answer } | undefined
  withMoments = false
  ownSums: OwnSums | undefined
  /** The directions from which the device's pairs of singular vectors were made. */
  heard: readonly Int8Array[] | undefined
  /** The latest rebase, until the device has answered it. */
  moving: Promise<number> | undefined
}

/**
 * The `SparseWork` of a trainer that offers `workSparse`. The unsent change and a working copy of the shared model lie
 * beside its parameters, and only entries and a few numbers for each row and column cross. The trainer answers between
 * two steps, in the order of the calls, so a call need not wait for the answer to the one before it.
 */
export class DeviceWork implements SparseWork {
  readonly capacity: number
  readonly waitsForTrainer = true
  readonly #c: DeviceComponents
  readonly #device: string
  readonly #places: Uint32Array
  /** Room for two pairs of singular vectors, which the SIMD loops can reach. */
  readonly #scratch: Float32Array
  #accounts: Account[]
  /** Whether the optimizer had moments when they were last asked for. */
  #hasMoments = true

  /** Offers the work to the trainer. @returns undefined if it declines, as it does without room */
  static async open(components: DeviceComponents): Promise<DeviceWork | undefined> {
    const { parameters, ranges } = components
    const capacity = Math.max(UNDER_WAY.least, Math.ceil(UNDER_WAY.share * ranges.length))
    const answer = await parameters.workSparse?.(openingCall(ranges, parameters.spans, capacity))
    const device = answer && new Answer(answer).fields.device
    return device ? new DeviceWork(components, capacity, device) : undefined
  }

  private constructor(components: DeviceComponents, capacity: number, device: string) {
    this.#c = components
    this.capacity = capacity
    this.#device = device
    this.#accounts = components.ranges.map(() => new Account())
    const { buffer, byteOffset } = components.sum.memory.allocate(CHUNK)
    this.#places = new Uint32Array(buffer, byteOffset, CHUNK)
    const blocks = components.ranges.flatMap(range => range.blocks)
    this.#scratch = components.sum.memory.allocate(2 * blocks.reduce((most, each) => Math.max(most, edgesOf(each)), 1))
  }

  async snapshot(range: Range, withMoments: boolean): Promise<{ step: number; hasMoments: boolean }> {
    const account = this.#accounts[range.index]!
    if (account.copy === 'missing') await account.folds.run(() => this.#load(range))
    account.withMoments = withMoments
    return { step: this.#c.step(), hasMoments: withMoments && this.#hasMoments }
  }

  exclusively<T>(_: Range, task: () => Promise<T>): Promise<T> {
    return task()
  }

  async extract(range: Range, { density, rates, heard, proposes }: ExtractInit): Promise<Extraction> {
    const { parameters } = this.#c
    const account = this.#accounts[range.index]!
    const isKnown = account.heard?.length === heard.length && heard.every((each, i) => each === account.heard![i])
    const starting = rates && !isKnown ? startingPairs(range, heard, this.#scratch) : undefined
    if (starting) account.heard = heard
    const { answer, selection } = await this.#select(
      range,
      density,
      { kind: 'extract', proposes, moments: account.withMoments, guessed: starting?.guessed },
      {
        rates: rates && Float32Array.from(rates.flatMap(({ rate, leading }) => [rate, leading])),
        pairs: starting?.pairs,
      },
    )
    const squares = answer.array('squares', Float32Array, range.blocks.length)
    const scales = scalesOf(parameters.spans, range)
    const statistics = answer
      .array('statistics', Float32Array, lengthOf(range.statistics))
      .map((v, i) => v * scales[i]!)
    // A user's loop learns of its divergence when a snapshot finds it, which then throws.
    if (!allFinite(squares) || !allFinite(statistics))
      await parameters.snapshot(range.offset, sharedFloats(range.length))
    if (account.withMoments) {
      const means = answer.has('means') ? answer.array('means', Float32Array, sumsLength(range)).slice() : undefined
      const size = means ? sumOfSquares(means) : 0
      this.#hasMoments = size > 0 && size < Infinity
      account.ownSums = means && this.#hasMoments ? { means, codes: codeMeans(means) } : undefined
    }
    const proposed = proposes ? answer.array('proposed', Float32Array, directionsLength(range)) : undefined
    return {
      ...selection,
      squares: squares.reduce((sum, each) => sum + (each < MOST_SQUARES ? each : 0), 0),
      statistics,
      sketches: sketchesOf(range, answer),
      directions: proposed ? encodePairs(range, proposed) : new Int8Array(),
      sums: account.ownSums?.codes ?? new Uint8Array(),
    }
  }

  async extractRest(range: Range, density: number, factors: readonly number[] | undefined): Promise<Selection> {
    const arrays = { factors: factors && Float32Array.from(factors) }
    return (await this.#select(range, density, { kind: 'rest' }, arrays)).selection
  }

  async subtract(range: Range, sent: Sent): Promise<void> {
    if (sent.steps !== undefined) this.#accounts[range.index]!.sent = sent
    else await (await this.#settle(range, sent, [], undefined)).moved
  }

  async mixMoments(range: Range, others: readonly Uint8Array[]): Promise<void> {
    const { ownSums } = this.#accounts[range.index]!
    if (!ownSums) return
    const mixing = this.#call(callOf({ kind: 'mix', range: range.index }, swarmFactors(range, ownSums, others)))
    mixing.catch(() => {}) // Whatever fails this call fails the rebase that follows it too.
  }

  rebase(range: Range, init: RebaseInit): Promise<{ moved: Promise<number> }> {
    const account = this.#accounts[range.index]!
    return account.folds.run(async () => {
      await this.#fold(range)
      // Calls must not pile up while the trainer pauses, so these arrivals wait for the next one.
      if (account.moving && !account.sent) return { moved: account.moving }
      if (account.copy === 'behind') await this.#load(range)
      const { sent } = account
      account.sent = undefined
      const { moved } = await this.#settle(range, sent, account.arrivals.splice(0), init)
      const moving = moved.finally(() => {
        if (account.moving === moving) account.moving = undefined
      })
      account.moving = moving
      return { moved: moving }
    })
  }

  absorb(range: Range): Promise<void> {
    return this.#accounts[range.index]!.folds.run(() => this.#fold(range))
  }

  release(range: Range): void {
    this.#accounts[range.index]!.ownSums = undefined
  }

  forget(): void {
    this.#accounts = this.#accounts.map(() => new Account())
  }

  async #call(call: SparseCall): Promise<Answer> {
    const answer = new Answer(await this.#c.parameters.workSparse!(call))
    freeBytes(call.bytes)
    this.#c.onSpent(answer.fields.ms, this.#device)
    return answer
  }

  /** Gives the device the shared model. The first load of a range also clears its unsent change. */
  async #load(range: Range): Promise<void> {
    const account = this.#accounts[range.index]!
    const shared = this.#c.sum.of(range)
    const fields = { kind: 'load', range: range.index, isBehind: account.copy === 'behind' }
    const loading = cutSpan({ start: 0, end: range.length }, LOADED).map(({ start, end }) => {
      const clears = start === 0 && !fields.isBehind
      return this.#call(callOf({ ...fields, start, clears }, { values: shared.subarray(start, end) }))
    })
    if (range.statistics.length > 0) loading.push(this.#call(callOf(fields, { statistics: this.#statistics(range) })))
    await Promise.all(loading)
    account.copy = 'current'
  }

  /** Returns the shared model's statistics, as the trainer holds them. */
  #statistics(range: Range): Float32Array {
    const scales = scalesOf(this.#c.parameters.spans, range)
    return statisticsOf(range, this.#c.sum.of(range)).map((value, i) => value / scales[i]!)
  }

  /** Folds the pending updates, and keeps them for the device, unless the range itself has become less to send. */
  async #fold(range: Range): Promise<void> {
    const { sum, transport } = this.#c
    const account = this.#accounts[range.index]!
    if (account.copy === 'missing') await this.#load(range)
    for (const { chunks, author } of await sum.fold(range))
      account.arrivals.push({ chunks, isOwn: author === transport.id })
    const entries = account.arrivals.reduce((all, { chunks }) => all + entriesIn(chunks) + range.chunks.length, 0)
    // A usual rebase keeps its entries even beside many sites, since only those can be discounted.
    if (entries > 2 * range.length && (account.moving || !account.sent)) account.copy = 'behind'
    if (account.copy === 'behind') account.arrivals = []
  }

  /** Makes a call that picks entries, and codes them. */
  async #select(
    range: Range,
    density: number,
    fields: SparseCall['fields'],
    arrays: Parameters<typeof callOf>[1],
  ): Promise<{ answer: Answer; selection: Selection }> {
    const { random, clock } = this.#c
    const quotas = quotasOf(range, density)
    const slots = quotas.reduce((sum, { most }) => sum + most, 0)
    const bounds = {
      slots,
      sampled: Math.max(0, ...quotas.map(({ sampled }) => sampled)),
      rank: Math.max(0, ...quotas.map(({ rank }) => rank)),
    }
    const tables = {
      quotas: Int32Array.from(quotas.flatMap(({ most, sampled, rank }) => [most, sampled, rank])),
      phases: Float32Array.from(quotas, () => random.next()),
    }
    const call = callOf({ ...fields, ...bounds, range: range.index, dither: random.next() }, { ...arrays, ...tables })
    const answer = await this.#call(call)
    const { words, ...selection } = await readSelection(range, answer, { slots, scratch: this.#places, clock })
    this.#accounts[range.index]!.picked = { words, answer }
    return { answer, selection }
  }

  /** Sends entries to the device: to subtract those that were sent, and with `rebase` to add the rest and move on. */
  async #settle(
    range: Range,
    sent: Sent | undefined,
    arrivals: readonly Arrival[],
    rebase: RebaseInit | undefined,
  ): Promise<{ moved: Promise<number> }> {
    const { sum, clock, random, step, onMeasured } = this.#c
    const account = this.#accounts[range.index]!
    const base = rebase && {
      retained: Float32Array.from(range.tensors, (_, i) => rebase.retained?.[i] ?? 0),
      statistics: this.#statistics(range),
    }
    const fields = { kind: 'settle', range: range.index, dither: random.next() }
    const picked = sent && account.picked
    const settled = {
      sent: sent && { ...sent, words: picked?.words ?? new Map() },
      arrivals,
      discounts: rebase?.discounts,
    }
    if (sent) account.picked = undefined
    const call = await callWithEntries(range, { fields, arrays: base }, settled, { clock, simd: sum.simd })
    picked?.answer.free()
    const moved = this.#call(call).then(answer => {
      onMeasured(range, sampleSumsOf(range, answer), sent?.steps)
      // The step at whose end the trainer has answered is reported by now, as it was not when `snapshot` named its step.
      return step() - 1
    })
    return { moved }
  }
}
