import type { Penalties } from '../../compute/generate/penalties.ts'
import type { Constraint } from '../../compute/grammar/constraint.ts'
import type { EscalationMode } from '../escalation/escalation.ts'
import type { ServedModel } from '../served-model.ts'

/** What a request asks for, whichever route it took. */
export interface Question {
  model: ServedModel
  /** What to continue, each by itself. */
  prompts: readonly Prompt[]
  /** Answers to each prompt. */
  choices: number
  /** Most tokens of an answer; undefined for as many as there is room for. */
  count: number | undefined
  /** An answer ends before the first of them. */
  stops: readonly string[]
  sampling: { temperature: number; topP: number; topK: number } & Penalties
  /** Undefined for free text. */
  constraint?: Constraint | undefined
  seed: number | undefined
  /** Most probable tokens to report beside each token; undefined where no probabilities are wanted. */
  alternatives: number | undefined
  /** When a larger model writes; undefined for what is usual here. */
  escalate: EscalationMode | undefined
  /** Sends the answer while it is written. */
  stream: boolean
  /** Ends the stream with the numbers of tokens. */
  streamUsage: boolean
  /** Tells clients with one address apart. */
  user: string
}

export interface Prompt {
  tokens: readonly number[]
  /** What its user wrote, without the model's template. */
  text: string
  /** Whether the answer goes on with this text; otherwise it begins one of its own. */
  continues: boolean
}

export function promptTokens({ prompts }: Question): number {
  return prompts.reduce((sum, { tokens }) => sum + tokens.length, 0)
}
