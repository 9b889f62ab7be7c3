import type { Trainer } from '../../../compute/trainer/trainer.ts'
import { remember } from '../../../core/math/remember.ts'
import type { ParameterLayout, Shard } from '../../../core/model/layout.ts'
import type { Clock } from '../../../core/time/clock.ts'
import { settledDeadline, withDeadline } from '../../../core/time/deadline.ts'
import { Semaphore } from '../../../core/time/semaphore.ts'
import type { Refusal } from '../../../exchange/exactly-once/offer.ts'
import { type Channel, type PeerId, receiveBytes, type Transport } from '../../../network/transport.ts'
import { ANSWER_TIMEOUT, transferTimeout } from '../../transfer/state-protocol.ts'
import { ExpertSubjects } from './expert-subject.ts'
import { FEEDBACK_PROTOCOL, feedbackEncoding, feedbackMessages } from './feedback-protocol.ts'

/** The most steps for which one message counts. It gives a single direction, which holds only so far. */
const MOST_STEPS = 25

/** The share of a period before which a sender's next message is refused. */
const EARLIEST = 0.5

/** The number of periods for which a sender is counted after its last message. */
const RECENT = 2

/** A factor on all weights: the best of those tried with four peers (docs/internals/decisions/measured-defaults.md). */
const GAIN = 0.9

const MOST_SENDERS = 4096

/**
 * Decides how far a message of feedback, the gradients of another peer's copy, moves one expert at its host. As in an
 * average, each sender and the host have equal shares. The host counts its own steps, so a sender gains nothing by
 * sending more often.
 */
export class FeedbackWeights {
  readonly #every: number
  /** The host's step at each sender's last message. */
  readonly #heard = new Map<PeerId, number>()

  /** @param every the period: the number of steps between two messages of a sender */
  constructor(every: number) {
    this.#every = every
  }

  /**
   * Counts a message that a sender offers.
   * @param step the step that the host has finished
   * @returns the message's weight, in steps of the optimizer; undefined if it comes too early
   */
  admit(sender: PeerId, step: number): number | undefined {
    const share = Math.min(1, (step - (this.#heard.get(sender) ?? -Infinity)) / this.#every)
    if (share < EARLIEST) return undefined
    remember(this.#heard, sender, step, MOST_SENDERS)
    const senders = [...this.#heard.values()].filter(heard => step - heard <= RECENT * this.#every).length
    const steps = share * Math.min(this.#every, MOST_STEPS)
    return (GAIN * steps) / (1 + senders)
  }
}

export interface ServeFeedbackComponents {
  transport: Transport
  parameters: Pick<Trainer, 'allocate' | 'applyFeedback'>
  clock: Clock
  run: string
  /** The layout of the peer's whole parameter vector. */
  layout: ParameterLayout
  /** Returns the number of steps that this peer has finished. */
  step(): number
  /** The experts that this peer trains. */
  trained(): readonly string[]
  /** Whether a peer is a live member of the run, and says that it trains. */
  isTraining(peer: PeerId): boolean
}

/**
 * The largest number of messages that may be arriving or waiting for the end of a step: in all, and from one sender.
 * Each takes one bit of memory per value.
 */
const MOST_OPEN = { all: 16, each: 2 }

/**
 * Begins to apply *feedback*, the gradients of other peers' copies, to the experts that this peer trains. A slow sender
 * holds up no other.
 * @param every the number of steps between two messages of a sender
 * @param over fires after this peer's last step. Its experts must not change then, because others fetch them for the
 * last time.
 */
export async function serveFeedback(
  components: ServeFeedbackComponents,
  every: number,
  over: AbortSignal,
): Promise<void> {
  const server = new FeedbackServer(components, every, over)
  await components.transport.handle(FEEDBACK_PROTOCOL.id, (channel, signal) => server.answer(channel, signal))
}

class FeedbackServer {
  readonly #c: ServeFeedbackComponents
  readonly #every: number
  readonly #over: AbortSignal
  readonly #experts: ExpertSubjects
  readonly #weights = new Map<string, FeedbackWeights>()
  readonly #open = new Set<Channel>()
  readonly #values: Float32Array<SharedArrayBuffer>
  /** Lets one message at a time use `#values`. */
  readonly #turns = new Semaphore(1)

  constructor(components: ServeFeedbackComponents, every: number, over: AbortSignal) {
    this.#c = components
    this.#every = every
    this.#over = over
    this.#experts = new ExpertSubjects(components)
    this.#values = components.parameters.allocate(this.#experts.longest)
  }

  async answer(channel: Channel, signal: AbortSignal): Promise<void> {
    const { clock, step, trained, isTraining } = this.#c
    const refuse = (reason: Refusal) => feedbackMessages.send(channel, { type: 'refused', reason }, signal)
    const subject = await withDeadline(clock, ANSWER_TIMEOUT, 'the subject of feedback', signal, inner =>
      feedbackMessages.receive(channel, ['feedback'], inner),
    )
    const shard = this.#experts.find(subject)
    if (!shard || !isTraining(channel.peer)) return await refuse('mismatch')
    if (this.#over.aborted || !trained().includes(shard.name)) return await refuse('cancelled')
    const weight = this.#hasRoom(channel.peer) ? this.#weightsOf(shard).admit(channel.peer, step()) : undefined
    if (weight === undefined) return await refuse('busy')
    this.#open.add(channel)
    await settledDeadline(clock, transferTimeout(shard.length), `feedback for ${shard.name}`, signal, async inner => {
      const bytes = await receiveSigns(channel, shard, inner)
      await this.#turns.run(() => this.#apply(shard, bytes, weight), inner)
    }).finally(() => this.#open.delete(channel))
  }

  async #apply(shard: Shard, bytes: Uint8Array, weight: number): Promise<void> {
    if (this.#over.aborted) return
    const values = this.#values.subarray(0, shard.length)
    feedbackEncoding.decoder(values).write(bytes)
    await this.#c.parameters.applyFeedback(shard.name, values, weight)
  }

  #hasRoom(sender: PeerId): boolean {
    const own = [...this.#open].filter(({ peer }) => peer === sender)
    return this.#open.size < MOST_OPEN.all && own.length < MOST_OPEN.each
  }

  #weightsOf({ name }: Shard): FeedbackWeights {
    if (!this.#weights.has(name)) this.#weights.set(name, new FeedbackWeights(this.#every))
    return this.#weights.get(name)!
  }
}

async function receiveSigns(channel: Channel, { length }: Shard, signal: AbortSignal): Promise<Uint8Array> {
  await feedbackMessages.send(channel, { type: 'ready' }, signal)
  return await receiveBytes(channel, feedbackEncoding.encodedLength(length), signal)
}
