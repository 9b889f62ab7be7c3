import type { BlockStep } from '../../core/model/lent-blocks.ts'

/**
 * Stores the hidden states that were sent to a lender of blocks, so that they can be replayed to another if it fails.
 * The memory grows with each sequence.
 */
export class SentStates {
  readonly #width: number
  readonly #sequences: Float32Array[] = []

  constructor(width: number) {
    this.#width = width
  }

  remember({ first, lengths, states }: BlockStep): void {
    const each = states.length / lengths.length
    for (const [i, length] of lengths.entries()) {
      const at = length * this.#width
      this.#room(first + i, at + each).set(states.subarray(i * each, (i + 1) * each), at)
    }
  }

  /** Returns the states of a sequence's tokens from `from` up to, but without, `to`. */
  of(sequence: number, from: number, to: number): Float32Array {
    return this.#room(sequence, to * this.#width).subarray(from * this.#width, to * this.#width)
  }

  #room(sequence: number, length: number): Float32Array {
    const kept = this.#sequences[sequence]
    if (kept && kept.length >= length) return kept
    const grown = new Float32Array(Math.ceil(1.5 * length))
    grown.set(kept ?? [])
    this.#sequences[sequence] = grown
    return grown
  }
}
