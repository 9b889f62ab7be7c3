import type { Trainer } from '../../../compute/trainer/trainer.ts'
import type { Telemetry } from '../../../core/events/telemetry.ts'
import type { Random } from '../../../core/math/random.ts'
import type { ParameterLayout } from '../../../core/model/layout.ts'
import type { Clock } from '../../../core/time/clock.ts'
import { sendValues } from '../../../exchange/compression/streaming.ts'
import { accepted } from '../../../exchange/exactly-once/offer.ts'
import { failureOf } from '../../../exchange/failure.ts'
import { request } from '../../../network/request.ts'
import type { PeerId, Transport } from '../../../network/transport.ts'
import { ExpertSubjects } from './expert-subject.ts'
import { FEEDBACK_PROTOCOL, feedbackEncoding, feedbackMessages } from './feedback-protocol.ts'
import { TransferTurns } from './transfer-turns.ts'

export interface FeedbackSenderComponents {
  transport: Transport
  parameters: Pick<Trainer, 'allocate' | 'takeFeedback'>
  clock: Clock
  random: Random
  telemetry: Telemetry
  run: string
  /** The layout of the peer's whole parameter vector. */
  layout: ParameterLayout
  /** Returns the other peers that train an expert and still have steps to make. */
  training(expert: string): readonly PeerId[]
  /** Whether this peer's copy of an expert is new enough for its gradients to be of use. */
  isRecent(expert: string): boolean
}

/**
 * The number of periods for which a peer sends to the same host of an expert. It then changes, because a host may drop
 * what it gets.
 */
const STAY = 16

/**
 * Sends *feedback*, the gradients of this peer's copies of experts, to the peers that train those experts. Training
 * never waits for that, and what cannot be sent is lost.
 */
export class FeedbackSender {
  readonly #c: FeedbackSenderComponents
  readonly #every: number
  readonly #over: AbortSignal
  readonly #experts: ExpertSubjects
  readonly #turns: TransferTurns
  readonly #values: Float32Array<SharedArrayBuffer>
  /**
   * A random number that picks one of an expert's hosts. The pick seldom changes, because a host weighs feedback by the
   * number of its senders.
   */
  readonly #choice: number
  /** For each expert, how many hosts have failed to take its feedback. */
  readonly #failed = new Map<string, number>()
  /** For each copy, the step from which on its feedback is due. */
  #due = new Map<string, number>()
  #step = 0
  #working = false

  /** @param every the period: the number of steps between two messages for an expert */
  constructor(components: FeedbackSenderComponents, every: number, over: AbortSignal) {
    this.#c = components
    this.#every = every
    this.#over = over
    this.#experts = new ExpertSubjects(components)
    this.#turns = new TransferTurns(components.clock, this.#experts.longest)
    this.#values = components.parameters.allocate(this.#experts.longest)
    this.#choice = components.random.integer(2 ** 31)
  }

  /**
   * Sets the experts of which this peer has copies from now on.
   * @param step the step that this peer has finished
   */
  follow(experts: readonly string[], step: number): void {
    // The messages are spread evenly over the period, so that the bandwidth stays steady.
    const first = (i: number) => step + Math.ceil(this.#every * (1 + i / experts.length))
    this.#due = new Map(experts.map((name, i) => [name, this.#due.get(name) ?? first(i)]))
  }

  /** Starts to send the feedback that is due, and returns at once. */
  onStep(step: number): void {
    this.#step = step
    if (this.#working) return
    this.#working = true
    void this.#sendDue().finally(() => {
      this.#working = false
    })
  }

  async #sendDue(): Promise<void> {
    for (const expert of [...this.#due.keys()]) {
      if ((this.#due.get(expert) ?? Infinity) > this.#step || this.#over.aborted) continue
      this.#due.set(expert, this.#step + this.#every)
      await this.#send(expert)
    }
  }

  /** Sends the gradients that have added up for one expert, and records the outcome. Never rejects. */
  async #send(expert: string): Promise<void> {
    const { parameters, clock, telemetry } = this.#c
    const { shard } = this.#experts.named(expert)
    const values = this.#values.subarray(0, shard.length)
    const partner = this.#c.isRecent(expert) ? this.#hostOf(expert) : undefined
    const begun = clock.now()
    const send = async () => {
      // The gradients are taken even if they are not sent, because they would spoil the next message.
      await parameters.takeFeedback(expert, values)
      if (partner === undefined) return
      await this.#turns.run(partner, shard, this.#over, signal => this.#transfer(partner, expert, values, signal))
    }
    const outcome = await send().then(() => 'ok' as const, failureOf)
    if (partner === undefined || this.#over.aborted) return
    if (outcome !== 'ok' && outcome !== 'busy') this.#failed.set(expert, 1 + (this.#failed.get(expert) ?? 0))
    telemetry.record({ type: 'feedback', shard: expert, partner, outcome, ms: clock.now() - begun })
  }

  #hostOf(expert: string): PeerId | undefined {
    const hosts = this.#c.training(expert).filter(host => !this.#turns.isBarred(host))
    const turn = this.#choice + (this.#failed.get(expert) ?? 0) + Math.floor(this.#step / (STAY * this.#every))
    return hosts.toSorted()[turn % hosts.length]
  }

  #transfer(host: PeerId, expert: string, values: Float32Array, signal: AbortSignal): Promise<void> {
    const { transport, clock } = this.#c
    const stream = transport.open(host, FEEDBACK_PROTOCOL.id, signal, feedbackEncoding.encodedLength(values.length))
    return request(stream, async channel => {
      await feedbackMessages.send(channel, { type: 'feedback', ...this.#experts.named(expert).subject }, signal)
      accepted(await feedbackMessages.receive(channel, ['ready', 'refused'], signal))
      await sendValues(channel, feedbackEncoding, values, clock, signal)
    })
  }
}
