import type { Constraint } from './constraint.ts'

/** What a grammar thread starts with. */
export interface Vocabulary {
  /** The bytes of each token, in GPT-2's byte alphabet. */
  pieces: readonly string[]
  ends: readonly number[]
}

/** Starts an answer, or advances it by a token. Either way the thread publishes the next mask before it replies. */
export type GrammarRequest = { constraint: Constraint; mask: SharedArrayBuffer } | { token: number }

export interface GrammarCalls {
  advance(request: GrammarRequest): Promise<void>
}
