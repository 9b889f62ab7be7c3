import * as z from 'zod'
import type { ServedModels } from '../served-model.ts'
import { formatConstraint, formatFields } from './constraint-fields.ts'
import {
  countOf,
  MOST_ALTERNATIVES,
  MOST_CHOICES,
  parseFields,
  sharedFields,
  sharedQuestion,
  unsupported,
} from './fields.ts'
import { modelNamed } from './model-named.ts'
import { checkPrompt, encodePrompt } from './prompt.ts'
import type { Question } from './question.ts'
import { Refusal } from './refusal.ts'

/** OpenAI's default of `max_tokens` for this route. */
const STANDARD_COUNT = 16
const MOST_PROMPTS = 8

const tokens = z.array(z.int().min(0)).min(1)

const fields = z.object({
  ...sharedFields,
  ...formatFields,
  prompt: z.union([
    z.string(),
    tokens,
    z
      .array(z.union([z.string(), tokens]))
      .min(1)
      .max(MOST_PROMPTS),
  ]),
  logprobs: z.int().min(0).max(MOST_ALTERNATIVES).optional(),
  best_of: unsupported(value => value === 1),
  echo: unsupported(value => value === false),
  suffix: unsupported(value => value === ''),
})

/** Parses the body of `/v1/completions`. @throws Refusal */
export function completionQuestion(body: unknown, models: ServedModels): Question {
  const given = parseFields(fields, body)
  const model = modelNamed(models, given.model)
  const prompts = promptsOf(given.prompt)
  if (prompts.length * given.n > MOST_CHOICES) {
    const message = `Expected at most ${MOST_CHOICES} answers, got ${prompts.length} prompts with ${given.n} answers each`
    throw new Refusal({ status: 400, code: 'invalid_value', message, param: 'n' })
  }
  const shared = sharedQuestion(given, model, formatConstraint(given))
  const limits = { field: 'prompt', model, escalate: shared.escalate } as const
  return {
    ...shared,
    prompts: prompts.map(prompt =>
      typeof prompt === 'string'
        ? { tokens: encodePrompt(prompt, limits, model.begins), text: prompt, continues: true }
        : { tokens: checkPrompt(prompt, limits), text: model.tokenizer.decode(prompt), continues: true },
    ),
    count: countOf(given.max_tokens ?? STANDARD_COUNT),
    alternatives: given.logprobs,
  }
}

/** Returns a list of prompts for one text, one list of tokens, or a list of both. */
function promptsOf(prompt: z.output<typeof fields>['prompt']): (string | number[])[] {
  if (typeof prompt === 'string') return [prompt]
  const isTokens = (prompt: (string | number | number[])[]): prompt is number[] => typeof prompt[0] === 'number'
  return isTokens(prompt) ? [prompt] : prompt
}
