// A site that returns late in a run has no time for the exact model. It fetches one that is rounded to 8 bits, in a
// quarter of the time, and takes the exact one only when the run has ended.
import { discard } from '../../core/debug-log.ts'
import { type LogCounts, logCounts } from '../../core/events/log-counts.ts'
import { type LongVector, readRange, release, writeRange } from '../../core/vectors/long-vector.ts'
import { scratchOf } from '../../core/vectors/parameters.ts'
import { sumOfSquares } from '../../core/vectors/vector.ts'
import { receiveMessage, sendMessage } from '../../network/messages.ts'
import { type Channel, type PeerId, receiveBytes } from '../../network/transport.ts'
import { int8 } from '../compression/int8.ts'
import { receiveValues, sendValues } from '../compression/streaming.ts'
import { ExchangeRefused } from '../failure.ts'
import { ask, SPARSE_PROTOCOL, sendBytes, TAKEN, whileMoving } from './protocol.ts'
import type { Range } from './ranges.ts'
import type { SharedSum, SparseComponents } from './shared-sum.ts'

/**
 * A rounded model may have this many times the norm of the site's own. No witness checks it, and huge values would end
 * the site's training with NaN. A site that refuses it fetches the exact model.
 */
const LARGEST = 10

const bufferFor = (ranges: readonly Range[]): Float32Array =>
  new Float32Array(Math.max(...ranges.map(({ length }) => length)))

/** Sends and fetches the rounded model. */
export class RoundedModel {
  readonly #c: SparseComponents & { sum: SharedSum; lend(into: LongVector): Promise<LogCounts> }
  #isSending = false

  constructor(components: SparseComponents & { sum: SharedSum; lend(into: LongVector): Promise<LogCounts> }) {
    this.#c = components
  }

  /** Sends the model to one site at a time, so that sites which return together use different senders' links. */
  async answer(channel: Channel, signal: AbortSignal): Promise<void> {
    const { sum, ranges, parameters, clock, telemetry, lend } = this.#c
    if (this.#isSending) throw new ExchangeRefused('busy')
    const copy = scratchOf(parameters, sum.values.length)
    this.#isSending = true
    try {
      const version = await lend(copy)
      const bytes = ranges.reduce((all, { length }) => all + int8.encodedLength(length), 0)
      const recipient = { partner: channel.peer, address: channel.address, protocol: SPARSE_PROTOCOL.name }
      telemetry.record({ type: 'transfer', ...recipient, content: 'parameters', bytes })
      await whileMoving(this.#c, channel, signal, async inner => {
        await sendMessage(channel, version, inner)
        const buffer = bufferFor(ranges)
        for (const { offset, length } of ranges) {
          await readRange(copy, offset, buffer.subarray(0, length))
          await sendValues(channel, int8, buffer.subarray(0, length), clock, inner)
        }
        // The link is busy until the site has everything, which may be long after the last write.
        await receiveBytes(channel, 1, inner)
      })
    } finally {
      this.#isSending = false
      release(copy)
    }
  }

  /** Tries the sites in a random order. @returns undefined if none has sent its model */
  async fetch(
    into: LongVector,
    sites: readonly PeerId[],
    signal: AbortSignal,
  ): Promise<{ version: LogCounts; source: PeerId } | undefined> {
    const { random, run } = this.#c
    for (const source of random.shuffle([...sites])) {
      const version = await ask(this.#c, source, { type: 'rounded', run }, signal, channel =>
        whileMoving(this.#c, channel, signal, inner => this.#receive(channel, into, inner)),
      ).catch(discard('fetching the rounded model'))
      signal.throwIfAborted()
      if (version) return { version: { ...version, isInexact: true }, source }
    }
    return undefined
  }

  async #receive(channel: Channel, into: LongVector, signal: AbortSignal): Promise<LogCounts> {
    const version = await receiveMessage(channel, logCounts, signal)
    const { sum, ranges } = this.#c
    const buffer = bufferFor(ranges)
    const squares = { own: 0, theirs: 0 }
    for (const range of ranges) {
      const values = buffer.subarray(0, range.length)
      await receiveValues(channel, int8, values, signal)
      squares.own += sumOfSquares(sum.of(range))
      squares.theirs += sumOfSquares(values)
      await writeRange(into, range.offset, values)
    }
    if (squares.theirs > LARGEST ** 2 * Math.max(1, squares.own)) throw new ExchangeRefused('too-far')
    await sendBytes(channel, Uint8Array.of(TAKEN), signal)
    return version
  }
}
