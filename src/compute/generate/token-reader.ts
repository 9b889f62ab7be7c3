/** Reads the logits that follow the tokens of a sequence, one token after the other. */
export interface TokenReader<T> {
  /** As many as are known. */
  readonly tokens: readonly number[]
  /** Index of the next token whose logits are read. */
  readonly wanted: number
  /** Nothing more is read. */
  readonly isComplete: boolean
  /** False while it cannot take the next logits yet: offer them again later. @default true */
  isReady?(): boolean
  /** @param logits those that follow the wanted token @returns what came of them; undefined ends the sequence */
  read(logits: Float32Array): T | undefined
}
