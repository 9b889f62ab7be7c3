import { Semaphore } from '../../core/time/semaphore.ts'
import { type LongVector, readRange, release, writeRange } from '../../core/vectors/long-vector.ts'
import { scratchOf } from '../../core/vectors/parameters.ts'
import { sendMessage } from '../../network/messages.ts'
import { type Channel, type PeerId, receiveBytes } from '../../network/transport.ts'
import { ExchangeRefused } from '../failure.ts'
import { directionsLength } from './directions.ts'
import { addExactly, onGrid, subtract } from './entries.ts'
import type { SparseState } from './inbox.ts'
import { LinkMeter } from './link-meter.ts'
import { sumsLength } from './moment-sums.ts'
import { type Request, SILENCE_MS, sendUpdate, whileMoving } from './protocol.ts'
import { inTurns, type Range } from './ranges.ts'
import { Selector } from './selection.ts'
import type { SparseComponents } from './shared-sum.ts'
import { DENSITY, decodeUpdate, densityFor, encodeUpdate, type Update } from './update.ts'
import { logOf, type SignedUpdate } from './update-store.ts'

/** The most sites that one site serves. Each costs it a vector of the model's length. */
const MOST_SERVED = 2

/** The least bytes of a merged update, from which it outweighs its packets' headers. */
const LEAST_BYTES = 2000

/** The share of a range's bytes that the authors' moments and directions may take. */
const NOTES_SHARE = 1 / 4

/** A site goes back to the feeds if, over so many merged updates, its link could carry the updates so many times. */
const RECOVERED = { updates: 40, times: 2 }

/** What a sender owes one site of one range. */
interface Account {
  range: Range
  /** The updates that have arrived since the range's last turn. */
  arrived: (Update & { author: PeerId })[]
  /** Whether `Stream.unsent` holds values of this range yet. */
  hasUnsent: boolean
  /** The bytes of the range's merged updates since the last one with notes. */
  saved: number
}

interface Stream {
  /** The updates that the site has or is owed, by log. */
  counts: Record<string, number>
  accounts: Account[]
  /** The part of the merged updates that has not been sent, for error feedback. */
  unsent: LongVector
}

/**
 * Serves a site whose link is too slow for all sites' updates. It adds those updates up, and sends the largest entries
 * of the sum, as many as that link carries. The rest waits for the range's next turn, as in a site's own updates.
 */
export class MergedSender {
  readonly #c: SparseComponents & SparseState
  /** The buffers that all streams share, which are allocated for the first one. */
  #work: { values: Float32Array; selector: Selector } | undefined
  readonly #turns = new Semaphore(1)
  #served = 0

  constructor(components: SparseComponents & SparseState) {
    this.#c = components
  }

  /** Sends merged updates until the stream ends, this site's model is replaced, or the link has recovered. */
  async answer(channel: Channel, request: Request<'merged'>, signal: AbortSignal): Promise<void> {
    const { sum, ranges, parameters, sites } = this.#c
    if (request.base !== sum.version.base) throw new ExchangeRefused('mismatch')
    if (this.#served >= MOST_SERVED || !sites().includes(channel.peer)) throw new ExchangeRefused('busy')
    const accounts = ranges.map(range => ({ range, arrived: [], hasUnsent: false, saved: 0 }))
    const stream = { counts: { ...request.counts }, accounts, unsent: scratchOf(parameters, sum.values.length) }
    // The site holds its own updates already.
    stream.counts[logOf({ author: channel.peer, session: request.session }).id] = Infinity
    this.#served++
    await this.#serve(channel, request, stream, signal).finally(() => {
      this.#served--
      release(stream.unsent)
    })
  }

  async #serve(channel: Channel, request: Request<'merged'>, stream: Stream, signal: AbortSignal): Promise<void> {
    const { sum, clock, schedule, traffic, transport } = this.#c
    const { version } = sum
    const log = logOf({ author: transport.id, session: request.stream })
    const tally = traffic.open('initiator', channel)
    const swap = (send: (inner: AbortSignal) => Promise<void>): Promise<unknown> =>
      whileMoving(this.#c, channel, signal, inner => send(inner).then(() => receiveBytes(channel, 1, inner)))
    const opened = clock.now()
    await swap(inner => sendMessage(channel, { counts: {} }, inner))
    const meter = new LinkMeter(clock.now() - opened)
    let [needed, carried] = [0, 0]
    try {
      for (let number = 0; ; ) {
        const { counts, bytes } = await this.#collect(stream, signal)
        if (version !== sum.version) return
        const began = clock.now()
        const next = stream.accounts.findIndex(({ arrived }) => arrived.length > 0)
        const intervalMs = Math.max(schedule.intervalMs, 2 * meter.roundTripMs)
        // A message without an update shows that this site is still there.
        if (next < 0) {
          await swap(inner => sendMessage(channel, { counts }, inner))
          continue
        }
        const [account] = stream.accounts.splice(next, 1) as [Account]
        stream.accounts.push(account)
        const budget = Math.max(LEAST_BYTES, meter.budget(intervalMs) ?? 0)
        const body = encodeUpdate(await this.#turns.run(() => this.#merge(account, stream.unsent, budget)))
        meter.sent(number, body.length, clock.now())
        await swap(async inner => {
          await sendMessage(channel, { counts, hasUpdate: true }, inner)
          await sendUpdate(channel, { body, signature: new Uint8Array() }, inner)
        })
        tally.count({ log, number }, meter.confirmed(number, clock.now()))
        needed += bytes
        carried += meter.bytesPerMs * intervalMs
        if (++number % RECOVERED.updates === 0) {
          if (carried > RECOVERED.times * needed) return
          ;[needed, carried] = [0, 0]
        }
        await clock.sleep(Math.max(0, Math.floor(began + intervalMs - clock.now())), signal)
      }
    } finally {
      tally.end('ok')
    }
  }

  /**
   * Takes in the stored updates that the site lacks, and waits a while for one if nothing is owed.
   * @returns the counts that have changed, and the bytes of those updates
   */
  async #collect(stream: Stream, signal: AbortSignal): Promise<{ counts: Record<string, number>; bytes: number }> {
    const { sum, ranges, clock } = this.#c
    const news = { counts: {} as Record<string, number>, bytes: 0 }
    const next = (log: string): SignedUpdate | undefined => sum.store.get(log, stream.counts[log] ?? 0)
    for (const end = clock.now() + SILENCE_MS / 4; ; await sum.changed.wait(SILENCE_MS / 4, signal)) {
      signal.throwIfAborted()
      for (const log of Object.keys(sum.store.kept))
        for (let stored = next(log); stored; stored = next(log)) {
          const update = await decodeUpdate(stored.body, ranges, clock, sum.simd)
          stream.accounts
            .find(({ range }) => range === update.part)!
            .arrived.push({ ...update, author: stored.log.author })
          stream.counts[log] = news.counts[log] = stored.number + 1
          news.bytes += stored.body.length
        }
      if (clock.now() >= end || stream.accounts.some(({ arrived }) => arrived.length > 0)) return news
    }
  }

  /** Adds a range's new updates to what is unsent, and takes an update of about these bytes out of that. */
  async #merge(account: Account, unsent: LongVector, bytes: number): Promise<Update> {
    const { sum, ranges, clock, random } = this.#c
    const { range } = account
    const longest = Math.max(...ranges.map(({ length }) => length))
    const { allocate } = sum.memory
    this.#work ??= { values: allocate(longest), selector: new Selector({ clock, random, allocate }, longest) }
    const values = this.#work.values.subarray(0, range.length)
    if (account.hasUnsent) await readRange(unsent, range.offset, values)
    else values.fill(0)
    const arrived = account.arrived.splice(0)
    await inTurns(
      clock,
      arrived.flatMap(({ chunks }) => chunks),
      chunk => addExactly(values, chunk, sum.simd),
    )
    // The link has no room for every author's notes, so those of a random one stand for all.
    const { author } = arrived[random.integer(arrived.length)]!
    const latest = arrived.findLast(each => each.author === author)!
    account.saved += bytes
    const hasNotes = NOTES_SHARE * account.saved >= sumsLength(range) + directionsLength(range)
    if (hasNotes) account.saved = 0
    const [notes] = hasNotes ? sum.notesOf(range, [author]) : []
    const { sums = new Uint8Array(), directions = new Int8Array() } = notes ?? {}
    const left = Math.max(bytes / 2, bytes - sums.length - directions.length)
    const selected = await this.#work.selector.select(range, values, densityFor(range, left, DENSITY.flush))
    const level = (magnitude: number): number => Math.fround(onGrid(magnitude))
    const chunks = selected.chunks.map(chunk => ({ ...chunk, low: level(chunk.low), high: level(chunk.high) }))
    await inTurns(
      clock,
      chunks.filter(({ count }) => count > 0),
      chunk => subtract(values, chunk, 1),
    )
    await writeRange(unsent, range.offset, values)
    account.hasUnsent = true
    return { ...latest, chunks, sums, directions }
  }
}
