import type { Penalties } from '../../compute/generate/penalties.ts'
import type { Constraint } from '../../compute/grammar/constraint.ts'
import type { EscalationMode } from '../escalation/escalation.ts'
import type { ServedModel } from '../served-model.ts'

/** What a request asks for, whichever route it took. */
export interface Question {
  model: ServedModel
  /** The prompts to continue, each by itself. */
  prompts: readonly Prompt[]
  /** The number of answers to each prompt. */
  choices: number
  /** The most tokens of an answer; undefined for as many as there is room for. */
  count: number | undefined
  /** The stop strings. An answer ends before the first of them. */
  stops: readonly string[]
  sampling: { temperature: number; topP: number; topK: number } & Penalties
  /** The JSON Schema or tool calls that the answer is held to; undefined for free text. */
  constraint?: Constraint | undefined
  seed: number | undefined
  /** The number of most probable tokens to report beside each token; undefined where no probabilities are wanted. */
  alternatives: number | undefined
  /** When a larger model writes; undefined for the server's default. */
  escalate: EscalationMode | undefined
  /** Whether the answer is sent while it is generated. */
  stream: boolean
  /** Whether the stream ends with the numbers of tokens. */
  streamUsage: boolean
  /** The request's `user`, by which the queue tells clients with one address apart. */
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
