/** New tokens of some kept sequences, as many of each, on their way through the blocks of a language model. */
export interface BlockStep {
  /** The first sequence. The others follow it. */
  first: number
  /** Earlier tokens of each sequence, whose keys and values are kept. What was kept behind them is overwritten. */
  lengths: readonly number[]
  /** Hidden states, [sequences, new, width]. */
  states: Float32Array
}

/** Some blocks of a language model that are computed elsewhere: in another thread, or by another peer. */
export interface LentBlocks {
  /** @returns the hidden states after the blocks, in memory of the caller's */
  run(step: BlockStep): Promise<Float32Array>
  /** Absent where the keys and values are out of reach. */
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
