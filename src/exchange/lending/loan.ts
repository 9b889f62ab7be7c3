import { type ErrorCode, MurmurError } from '../../core/errors.ts'
import type { BlockRange, BlockStep } from '../../core/model/lent-blocks.ts'
import type { Clock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import { burstMs, streamClock } from '../../core/time/progress-clock.ts'
import type { Channel, PeerId, Transport } from '../../network/transport.ts'
import { float32 } from '../compression/float32.ts'
import { receiveValues, sendValues } from '../compression/streaming.ts'
import { COMPUTING, LENDING_PROTOCOL, lendingMessages, type Refusal, SENDING_MS } from './protocol.ts'

/** What a borrower needs. */
export interface LoanInit {
  /** The SHA-256 of the model's file, or the one that names a stage of a run. */
  model: string
  sequences: number
  /** The length of the longest sequence, in tokens. */
  context: number
  /** The number of values in a token's hidden state. */
  width: number
}

export interface LoanComponents {
  transport: Transport
  clock: Clock
}

const REFUSALS: Record<Refusal, { code: ErrorCode; message: string }> = {
  busy: {
    code: 'BUSY',
    message:
      'it has no memory left for the sequences of this peer. Raise its --parallel, or lower that of the servers that borrow from it',
  },
  model: { code: 'MODEL_MISMATCH', message: 'it has a different model, and both peers need the same file' },
  context: { code: 'USAGE', message: 'its --context is shorter than that of this peer' },
  step: { code: 'MESSAGE_INVALID', message: 'it did not expect these tokens' },
}

/** A stream to a peer, the *lender*, that computes some transformer blocks for this one during inference. */
export class Loan {
  readonly peer: PeerId
  readonly blocks: BlockRange
  /** The SHA-256 of the trained parameters, if the blocks are a stage of a run. */
  readonly trained: string | undefined
  /** The longest sequence that the lender is known to take. */
  readonly context: number
  /** For each sequence, the number of tokens in the lender's KV cache. */
  readonly known: number[]
  readonly #c: LoanComponents
  readonly #channel: Channel
  readonly #width: number

  private constructor(
    components: LoanComponents,
    channel: Channel,
    { sequences, width, context }: LoanInit,
    { first, count, stage }: BlockRange & { stage?: { trained: string; context: number } | undefined },
  ) {
    this.peer = channel.peer
    this.blocks = { first, count }
    this.trained = stage?.trained
    this.context = stage?.context ?? context
    this.known = Array<number>(sequences).fill(0)
    this.#c = components
    this.#channel = channel
    this.#width = width
  }

  /**
   * Asks a peer to lend its blocks.
   * @throws MurmurError `PEER_UNREACHABLE`, `PROTOCOL_MISMATCH` if it lends nothing, `MODEL_MISMATCH`, `BUSY`, `USAGE`
   */
  static async open(components: LoanComponents, peer: PeerId, init: LoanInit, signal: AbortSignal): Promise<Loan> {
    const { transport, clock } = components
    const { model, sequences, context } = init
    const what = `asking ${peer} for blocks of the model`
    return await withDeadline(clock, SENDING_MS, what, signal, async inner => {
      const channel = await transport.open(peer, LENDING_PROTOCOL.id, inner)
      try {
        await lendingMessages.send(channel, { type: 'open', model, sequences, context }, inner)
        const answer = await lendingMessages.receive(channel, ['opened', 'refused'], inner)
        if (answer.type === 'refused') throw refusal(peer, answer.reason)
        return new Loan(components, channel, init, answer)
      } catch (error) {
        channel.abort(error as Error)
        throw error
      }
    })
  }

  /**
   * Sends the hidden states of new tokens, and returns what the lent blocks make of them.
   * @throws MurmurError if the lender fails, or returns values that are not finite. That ends the loan.
   */
  async run({ first, lengths, states }: BlockStep, signal: AbortSignal): Promise<Float32Array> {
    const channel = this.#channel
    const { clock } = this.#c
    const added = states.length / lengths.length / this.#width
    const ms = COMPUTING.ms + COMPUTING.perToken * lengths.length * added + SENDING_MS + burstMs(states.byteLength)
    try {
      return await withDeadline(
        streamClock(clock, channel),
        ms,
        `blocks of the model at ${channel.peer}`,
        signal,
        async inner => {
          await lendingMessages.send(channel, { type: 'step', first, lengths: [...lengths], added }, inner)
          await sendValues(channel, float32, states, clock, inner)
          const answer = await lendingMessages.receive(channel, ['computed', 'refused'], inner)
          if (answer.type === 'refused') throw refusal(channel.peer, answer.reason)
          const computed = new Float32Array(states.length)
          await receiveValues(channel, float32, computed, inner)
          for (const [i, length] of lengths.entries()) this.known[first + i] = length + added
          return computed
        },
      )
    } catch (error) {
      channel.abort(error as Error)
      throw error
    }
  }

  async close(): Promise<void> {
    await this.#channel.close()
  }
}

const refusal = (peer: PeerId, reason: Refusal): MurmurError => {
  const { code, message } = REFUSALS[reason]
  return new MurmurError({
    code,
    message: `Peer ${peer} cannot host the layers: ${message}`,
    details: { peer, reason },
  })
}
