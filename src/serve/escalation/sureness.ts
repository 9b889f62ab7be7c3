import { type ConfidenceCurve, confidenceIn, marginFor } from '../../compute/generate/confidence.ts'
import type { GeneratedToken } from '../../compute/generate/token-generator.ts'

/** How far one answer moves the limit, as a share of all answers. */
const STEP = 0.05

/** The number of recent questions that a new one is compared with. */
const RECENT = 100

/** Returns how much more unusual a question is than the texts that the local model learned from; 0 if it is not. */
export type Strangeness = (question: string) => number

/**
 * Decides when an answer is handed over to a larger model: for a question that the local model should not answer, or at
 * a token of which it is not sure enough. Long answers, and questions unlike those on which the confidence curve was
 * measured, have more guesses. The limit therefore adapts, so that the wished share of answers is handed over (Gibbs
 * and Candès 2021, arXiv:2106.00263).
 */
export class Sureness {
  readonly #curve: ConfidenceCurve
  readonly #share: number
  /**
   * The share of the curve's answers that would be handed over for a token. Below 0 none is: strange questions have
   * taken the wished share.
   */
  #limit: number
  readonly #strangeness: Strangeness
  /** The recent questions, and whether they were handed over as strange. */
  readonly #recent: { strangeness: number; isStrange: boolean }[] = []

  /**
   * @param share the share of answers to hand over, in [0, 1]
   * @param strangeness rates each question. @default no question is strange
   */
  constructor(curve: ConfidenceCurve, share: number, strangeness: Strangeness = () => 0) {
    this.#curve = curve
    this.#share = share
    this.#limit = share
    this.#strangeness = strangeness
  }

  /**
   * Records a question, and returns whether it is unlike what the local model learned from. If there are more such
   * questions than are to be handed over, only the strangest of the recent ones count.
   */
  isStrange(question: string): boolean {
    const strangeness = this.#strangeness(question)
    const before = this.#recent.filter(
      other => other.strangeness > strangeness || (other.strangeness === strangeness && other.isStrange),
    )
    const isStrange = strangeness > 0 && before.length < this.#share * (this.#recent.length + 1)
    this.#recent.push({ strangeness, isStrange })
    if (this.#recent.length > RECENT) this.#recent.shift()
    return isStrange
  }

  /** Returns the probability that a larger model agrees with a token. */
  confidenceIn({ margin }: GeneratedToken): number {
    return confidenceIn(this.#curve, margin)
  }

  isEnoughFor({ margin }: GeneratedToken): boolean {
    return this.#limit <= 0 || margin >= marginFor(this.#limit, this.#curve)
  }

  /**
   * Adapts the limit. Call it after each answer, with whether that was handed over, for a token or for the question.
   */
  learn(wasHandedOver: boolean): void {
    const next = this.#limit + STEP * (this.#share - Number(wasHandedOver))
    this.#limit = Math.min(1, Math.max(-this.#share, next))
  }
}
