/** Consumes the logits that follow each token of a sequence, in order, to generate the sequence or to score it. */
export interface TokenReader<T> {
  /** The sequence's tokens, as far as they are known. */
  readonly tokens: readonly number[]
  /** Index of the next token whose logits are read. */
  readonly wanted: number
  /** Whether it needs no more logits. */
  readonly isComplete: boolean
  /** Returns false while it cannot take the next logits yet: offer them again later. @default true */
  isReady?(): boolean
  /**
   * @param logits the logits that follow the token at `wanted`
   * @returns the generated or scored token; undefined ends the sequence
   */
  read(logits: Float32Array): T | undefined
}
