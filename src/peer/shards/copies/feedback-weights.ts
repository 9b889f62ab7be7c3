import { remember } from '../../../core/math/remember.ts'
import type { PeerId } from '../../../network/transport.ts'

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
