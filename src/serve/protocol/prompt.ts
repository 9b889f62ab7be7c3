import type { EscalationMode } from '../escalation/escalation.ts'
import type { ServedModel } from '../served-model.ts'
import { Refusal } from './refusal.ts'

/** What a prompt has to fit. */
export interface PromptLimits {
  /** The request's field that it comes from. */
  field: 'messages' | 'prompt'
  model: Pick<ServedModel, 'tokenizer' | 'generator' | 'escalation'>
  /** The request's mode of escalation: see `Question`. */
  escalate: EscalationMode | undefined
}

/**
 * The most characters for each token of the context. Longer texts are not even encoded: that can take seconds, in which
 * nobody else is answered.
 */
const MOST_CHARACTERS = 16

/**
 * Encodes a prompt, and checks it as `checkPrompt` does.
 * @param begins the tokens to put in front of the text
 * @throws Refusal
 */
export function encodePrompt(text: string, limits: PromptLimits, begins: readonly number[] = []): readonly number[] {
  const { tokenizer } = limits.model
  if (text.length > MOST_CHARACTERS * roomFor(limits).context) throw tooLong(`${text.length} characters`, limits)
  return checkPrompt([...begins, ...tokenizer.encode(text)], limits)
}

/** @throws Refusal for an empty prompt, an unknown token, or one that leaves no room for an answer */
export function checkPrompt(tokens: readonly number[], limits: PromptLimits): readonly number[] {
  const { field, model } = limits
  const { vocabulary } = model.tokenizer
  const wrong = (message: string) => new Refusal({ status: 400, code: 'invalid_value', message, param: field })
  if (tokens.length === 0) throw wrong('Expected a prompt of at least one token, got none')
  const unknown = tokens.find(token => token >= vocabulary)
  if (unknown !== undefined) throw wrong(`Expected tokens below ${vocabulary}, got ${unknown}`)
  if (tokens.length >= roomFor(limits).context) throw tooLong(`${tokens.length} tokens`, limits)
  return tokens
}

function tooLong(length: string, limits: PromptLimits): Refusal {
  const { context, reason } = roomFor(limits)
  const message = `The prompt has ${length}: expected at most ${context - 1} tokens, as ${reason}`
  return new Refusal({ status: 400, code: 'context_length_exceeded', message, param: limits.field })
}

/** Returns the longest context of the models that may answer. */
function roomFor({ model: { generator, escalation }, escalate }: PromptLimits): { context: number; reason: string } {
  if (!escalation || (escalate ?? escalation.mode) === 'never') {
    return { context: generator.context, reason: `the model's context is ${generator.context}` }
  }
  const context = Math.max(generator.context, escalation.larger.context)
  return { context, reason: `no reachable model has a context of more than ${context}` }
}
