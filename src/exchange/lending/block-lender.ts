import { isErrorCode, MurmurError } from '../../core/errors.ts'
import type { LentBlocks } from '../../core/model/lent-blocks.ts'
import type { Clock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import { burstMs, streamClock } from '../../core/time/progress-clock.ts'
import type { Channel, PeerId, Transport } from '../../network/transport.ts'
import { float32 } from '../compression/float32.ts'
import { receiveValues, sendValues } from '../compression/streaming.ts'
import {
  IDLE_MS,
  LENDING_PROTOCOL,
  lendingMessages,
  MOST_TOKENS,
  type Refusal,
  SENDING_MS,
  type StepMessage,
} from './protocol.ts'

/** What a peer lends. */
export interface LendingOffer {
  /** The SHA-256 of the model's file, or the one that names a stage of a run. */
  model: string
  /** The SHA-256 of a stage's trained parameters. */
  trained?: string | undefined
  /** The first of the lent blocks, counted from 0. */
  first: number
  count: number
  /** The number of values in a token's hidden state. */
  width: number
  /** The number of sequences that the KV cache holds, for all borrowers together. */
  sequences: number
  /** The length of the longest sequence, in tokens. */
  context: number
}

export interface BlockLenderComponents {
  transport: Transport
  clock: Clock
  blocks: LentBlocks
  /** Called when a peer begins to borrow, and when it ends. */
  onChange?(change: { peer: PeerId; sequences: number; borrows: boolean }): void
}

/** One borrower's share of the KV cache. */
interface Loan {
  /** The index of the borrower's first sequence in the cache. */
  place: number
  /** For each sequence, the tokens that this borrower has cached. It must not read what others left behind. */
  known: number[]
}

/** Computes some transformer blocks during inference, for peers (*borrowers*) that lack the memory for them. */
export class BlockLender {
  readonly #c: BlockLenderComponents
  readonly #offer: LendingOffer
  readonly #places: SequencePlaces
  /** The open loans, by borrower. A borrower that asks again has lost its stream, so its earlier loan is ended. */
  readonly #loans = new Map<PeerId, { stop(): void; ended: Promise<void> }>()

  constructor(components: BlockLenderComponents, offer: LendingOffer) {
    this.#c = components
    this.#offer = offer
    this.#places = new SequencePlaces(offer.sequences)
  }

  async start(): Promise<void> {
    await this.#c.transport.handle(LENDING_PROTOCOL.id, (channel, signal) => this.#answer(channel, signal))
  }

  async #answer(channel: Channel, signal: AbortSignal): Promise<void> {
    const { model, first, count, context, trained } = this.#offer
    const asked = await this.#within(channel, SENDING_MS, signal, inner =>
      lendingMessages.receive(channel, ['open'], inner),
    )
    if (asked.model !== model) return await this.#refuse(channel, 'model', signal)
    if (asked.context > context) return await this.#refuse(channel, 'context', signal)
    while (this.#loans.has(channel.peer)) await this.#end(channel.peer) // others of its streams may have waited too
    const place = this.#places.take(asked.sequences)
    if (place === undefined) return await this.#refuse(channel, 'busy', signal)
    const replaced = new AbortController()
    const { promise: ended, resolve: end } = Promise.withResolvers<void>()
    const own = { stop: () => replaced.abort(borrowsAnew(channel.peer)), ended }
    this.#loans.set(channel.peer, own)
    const change = { peer: channel.peer, sequences: asked.sequences }
    this.#c.onChange?.({ ...change, borrows: true })
    try {
      const both = AbortSignal.any([signal, replaced.signal])
      await this.#send(channel, { type: 'opened', first, count, ...(trained && { stage: { trained, context } }) }, both)
      await this.#serve(channel, { place, known: Array<number>(asked.sequences).fill(0) }, both)
    } finally {
      if (this.#loans.get(channel.peer) === own) this.#loans.delete(channel.peer)
      this.#places.release(place, asked.sequences)
      end()
      this.#c.onChange?.({ ...change, borrows: false })
    }
  }

  async #end(borrower: PeerId): Promise<void> {
    const loan = this.#loans.get(borrower)
    loan?.stop()
    await loan?.ended
  }

  /** Computes a borrower's steps until it leaves, breaks a rule or is silent for too long. */
  async #serve(channel: Channel, loan: Loan, signal: AbortSignal): Promise<void> {
    for (;;) {
      const step = await this.#nextStep(channel, signal)
      if (!step) return
      if (!isAllowed(step, loan, this.#offer)) return await this.#refuse(channel, 'step', signal)
      const states = new Float32Array(step.lengths.length * step.added * this.#offer.width)
      const ms = SENDING_MS + burstMs(states.byteLength)
      await this.#within(channel, ms, signal, inner => receiveValues(channel, float32, states, inner))
      const { first, lengths, added } = step
      const computed = await this.#c.blocks.run({ first: loan.place + first, lengths, states })
      for (const [i, length] of lengths.entries()) loan.known[first + i] = length + added
      await this.#send(channel, { type: 'computed' }, signal)
      await this.#within(channel, ms, signal, inner => sendValues(channel, float32, computed, this.#c.clock, inner))
    }
  }

  async #nextStep(channel: Channel, signal: AbortSignal): Promise<StepMessage | undefined> {
    try {
      return await this.#within(channel, IDLE_MS, signal, inner => lendingMessages.receive(channel, ['step'], inner))
    } catch (error) {
      if (isErrorCode(error, 'CHANNEL_BROKEN')) return undefined // the borrower has left
      throw error
    }
  }

  async #refuse(channel: Channel, reason: Refusal, signal: AbortSignal): Promise<void> {
    await this.#send(channel, { type: 'refused', reason }, signal)
  }

  async #send(
    channel: Channel,
    message: Parameters<typeof lendingMessages.send>[1],
    signal: AbortSignal,
  ): Promise<void> {
    await this.#within(channel, SENDING_MS, signal, inner => lendingMessages.send(channel, message, inner))
  }

  #within<T>(channel: Channel, ms: number, signal: AbortSignal, task: (signal: AbortSignal) => Promise<T>): Promise<T> {
    return withDeadline(streamClock(this.#c.clock, channel), ms, 'lending blocks of a model', signal, task)
  }
}

function isAllowed({ first, lengths, added }: StepMessage, { known }: Loan, { context }: LendingOffer): boolean {
  if (first + lengths.length > known.length || lengths.length * added > MOST_TOKENS) return false
  return lengths.every((length, i) => length <= known[first + i]! && length + added <= context)
}

function borrowsAnew(peer: PeerId): MurmurError {
  return new MurmurError({ code: 'CANCELLED', message: `Peer ${peer} has opened a new session` })
}

/** Allocates runs of consecutive sequences in a lender's KV cache, which several borrowers share. */
class SequencePlaces {
  readonly #isTaken: boolean[]

  constructor(count: number) {
    this.#isTaken = Array<boolean>(count).fill(false)
  }

  /** Reserves `count` consecutive places. Returns the first, or undefined if no such run is free. */
  take(count: number): number | undefined {
    const first = this.#isTaken.findIndex((_, i) => {
      const row = this.#isTaken.slice(i, i + count)
      return row.length === count && !row.includes(true)
    })
    if (first < 0) return undefined
    this.#isTaken.fill(true, first, first + count)
    return first
  }

  release(first: number, count: number): void {
    this.#isTaken.fill(false, first, first + count)
  }
}
