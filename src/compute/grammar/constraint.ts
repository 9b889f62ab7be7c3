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
