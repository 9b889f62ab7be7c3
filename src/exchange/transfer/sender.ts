import { discard } from '../../core/debug-log.ts'
import type { Channel, PeerId } from '../../network/transport.ts'
import type { AveragerComponents, ExchangeOutcome } from '../averager.ts'
import type { NamedCodec } from '../compression/codecs.ts'
import type { FormatOfMessage } from '../compression/compressor.ts'
import { receiveValues, sendValues } from '../compression/streaming.ts'
import type { WireFormat } from '../compression/wire-format.ts'
import { accepted } from '../exactly-once/offer.ts'
import { exchangeIds, OutgoingExchange, type OutgoingExchangeInit } from '../exactly-once/outgoing-exchange.ts'
import { ExchangeRefused, failureOf } from '../failure.ts'
import { receiveMessage, sendMessage, type Taken } from './protocol.ts'

export interface SenderInit extends OutgoingExchangeInit {
  codec: NamedCodec
  /** How the values of a transfer are encoded, by its id. @default all of them in `codec`; what comes in return always is */
  formatOf?: FormatOfMessage | undefined
  /** The number of local steps finished. */
  step(): number
}

/** What is to be sent. */
export interface Transfer {
  partner: PeerId
  shard: string
  values: Float32Array<SharedArrayBuffer>
  /** Puts the current values into `values`. It is called once the receiver is ready. */
  fill(format: WireFormat): Promise<Filled>
  /** The vectors that receive what comes in return, decoded. */
  inReturn?: { values: Float32Array<SharedArrayBuffer>; bounds: Float32Array }
}

interface Filled {
  /** What the values weigh. */
  weight: number
  /** A format that hands out the values' bytes, if they are encoded already. */
  encoded?: WireFormat
}

/**
 * What became of the values: `taken` once, or not and never will be (`untaken`); `in-doubt` if the receiver could not be
 * asked for a whole timeout.
 */
type TransferStatus = 'taken' | 'untaken' | 'in-doubt'

export interface TransferResult {
  status: TransferStatus
  /** The outcome. Where values come in return, 'ok' means that they came. */
  outcome: ExchangeOutcome
  /** Local steps that this peer finished between reading the values and the end of the transfer. */
  staleness: number
}

interface Attempt {
  exchange: OutgoingExchange
  transfer: Transfer
  /** Local steps finished when the values were read. */
  readAt?: number
  /** Whether the receiver may have the values. */
  sent: boolean
  taken: boolean
}

type SenderComponents = Pick<
  AveragerComponents,
  'clock' | 'transport' | 'run' | 'random' | 'telemetry' | 'reputation' | 'partners' | 'recheck'
>

/** Sends values, each transfer once at most, and finds out whether they were taken. */
export class Sender {
  readonly #components: SenderComponents
  readonly #init: SenderInit
  readonly #nextId: () => string

  constructor(components: SenderComponents, init: SenderInit) {
    this.#components = components
    this.#init = init
    this.#nextId = exchangeIds(components, 'delivery ids')
  }

  /** Runs one transfer. It never rejects, and touches the transfer's vectors no more once it has resolved. */
  async send(transfer: Transfer, signal: AbortSignal): Promise<TransferResult> {
    const { partner, shard, values } = transfer
    const bytes = this.#init.codec.encoding.encodedLength(values.length)
    const exchange = new OutgoingExchange(this.#components, this.#init, { id: this.#nextId(), partner, shard, bytes })
    const attempt: Attempt = { exchange, transfer, sent: false, taken: false }
    const result = await exchange
      .onStream(signal, (channel, inner) => this.#converse(channel, attempt, inner))
      .then(
        () => ({ status: 'taken', outcome: 'ok' }) as const,
        error => settle(attempt, error, signal),
      )
    const staleness = Math.max(0, this.#init.step() - (attempt.readAt ?? Infinity))
    exchange.report.staleness = staleness
    exchange.record(result.outcome)
    return { ...result, staleness }
  }

  async #converse(channel: Channel, attempt: Attempt, signal: AbortSignal): Promise<void> {
    const { exchange, transfer } = attempt
    const { values, inReturn } = transfer
    const { codec, formatOf, step } = this.#init
    const format = formatOf?.(exchange.id) ?? codec
    const offer = exchange.offer({ length: values.length, codec: codec.name })
    await sendMessage(channel, { ...offer, format: formatOf && format.name, step: step() }, signal)
    await exchange.untilReady(inner => receiveMessage(channel, ['waiting', 'ready', 'refused'], inner), signal)
    signal.throwIfAborted()
    const { weight, encoded = format } = await transfer.fill(format)
    attempt.readAt = step()
    attempt.sent = true
    await sendMessage(channel, { type: 'values', weight }, signal)
    await sendValues(channel, encoded.encoding, values, this.#components.clock, signal)
    noteTaken(attempt, accepted(await receiveMessage(channel, ['taken', 'refused'], signal)))
    if (inReturn) await receiveValues(channel, codec.encoding, inReturn.values, signal, inReturn.bounds)
  }
}

/** Finds out what became of a transfer that did not end well. */
async function settle(
  attempt: Attempt,
  error: unknown,
  signal: AbortSignal,
): Promise<Omit<TransferResult, 'staleness'>> {
  const { exchange, transfer, sent, taken } = attempt
  const outcome = failureOf(error)
  if (taken) return { status: 'taken', outcome }
  if (!sent || error instanceof ExchangeRefused) return { status: 'untaken', outcome }
  const answer = await exchange
    .ask(error, signal, (channel, inner) => ask(channel, exchange.id, inner))
    .catch(discard('asking whether values arrived'))
  if (!answer) return { status: 'in-doubt', outcome }
  if (answer.type === 'untaken') return { status: 'untaken', outcome }
  noteTaken(attempt, answer)
  return { status: 'taken', outcome: transfer.inReturn ? outcome : 'ok' }
}

async function ask(channel: Channel, id: string, signal: AbortSignal): Promise<Taken | { type: 'untaken' }> {
  await sendMessage(channel, { type: 'ask', id }, signal)
  return await receiveMessage(channel, ['taken', 'untaken'], signal)
}

function noteTaken(attempt: Attempt, { weight, distance }: Taken): void {
  attempt.taken = true
  attempt.exchange.report.weight = weight
  attempt.exchange.report.distance = distance
}
