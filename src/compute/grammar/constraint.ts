import type { CallSyntax } from '../data/tool-syntax.ts'

/** A JSON Schema as a client sent it. */
export interface GivenSchema {
  schema: unknown
  /** Its place in the request, for error messages. */
  field: string
  /** Assertions that no grammar can enforce are ignored, not refused. @default false */
  isLenient?: boolean
}

/** What an answer may consist of, as plain data that threads can share. */
export interface Constraint {
  /** An answer without tool calls is JSON, any text, or not allowed. */
  content: GivenSchema | 'text' | 'none'
  calls?: CallConstraint | undefined
}

export interface CallConstraint {
  syntax: CallSyntax
  tools: readonly (GivenSchema & { name: string })[]
  /** Whether one answer may have several calls. */
  parallel: boolean
}
