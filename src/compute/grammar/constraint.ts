import type { CallSyntax } from '../data/chat/tool-syntax.ts'

/** A JSON Schema as a client sent it. */
export interface GivenSchema {
  schema: unknown
  /** The schema's place in the request, for error messages. */
  field: string
  /** Whether assertions that no grammar can enforce are ignored rather than refused. @default false */
  isLenient?: boolean
}

/** What an answer may consist of, as plain data that threads can share. */
export interface Constraint {
  /** What an answer without tool calls may be: JSON of a schema, any text, or not allowed. */
  content: GivenSchema | 'text' | 'none'
  calls?: CallConstraint | undefined
}

export interface CallConstraint {
  syntax: CallSyntax
  tools: readonly (GivenSchema & { name: string })[]
  /** Whether one answer may have several calls. */
  parallel: boolean
}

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
