/** The input of some blocks of a language model: equally many new tokens for each of several cached sequences. */
export interface BlockStep {
  /** The index of the first sequence in the KV cache. The others follow it. */
  first: number
  /** The number of earlier tokens of each sequence in the KV cache. Cached tokens beyond these are overwritten. */
  lengths: readonly number[]
  /** Hidden states, [sequences, new, width]. */
  states: Float32Array
}

/** Some blocks of a language model that are computed elsewhere: in another thread, or by another peer. */
export interface LentBlocks {
  /** Computes the blocks. @returns the hidden states after them, in memory that the caller owns */
  run(step: BlockStep): Promise<Float32Array>
  /** Copies a prefix within the KV cache. Absent where the keys and values are out of reach. */
  copy?: ((prefix: SharedPrefix) => void) | undefined
}

/** The keys and values of the tokens in [start, end), which one sequence takes over from another. */
export interface SharedPrefix {
  from: number
  to: number
  start: number
  end: number
}

/** Consecutive blocks of a model, counted from 0. */
export interface BlockRange {
  first: number
  count: number
}
