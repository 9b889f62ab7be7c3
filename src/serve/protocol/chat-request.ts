import * as z from 'zod'
import { plainChat } from '../../compute/data/chat-template.ts'
import type { ServedModels } from '../served-model.ts'
import { chatMessage, messageFields } from './chat-messages.ts'
import { chatPrompt, templateFields, writtenTools } from './chat-prompt.ts'
import { chatConstraint, formatFields, toolFields } from './constraint-fields.ts'
import {
  countOf,
  isEmpty,
  MOST_ALTERNATIVES,
  parseFields,
  sharedFields,
  sharedQuestion,
  tokenLimit,
  unsupported,
} from './fields.ts'
import { modelNamed } from './model-named.ts'
import { encodePrompt } from './prompt.ts'
import type { Question } from './question.ts'
import { invalidField } from './refusal.ts'

const fields = z.object({
  ...sharedFields,
  ...formatFields,
  ...toolFields,
  ...templateFields,
  messages: z.array(messageFields).refine(({ length }) => length > 0, 'a list of at least one message'),
  max_completion_tokens: tokenLimit,
  logprobs: z.boolean().default(false),
  top_logprobs: z.int().min(0).max(MOST_ALTERNATIVES).default(0),
  functions: unsupported(isEmpty),
})

/** Parses the body of `/v1/chat/completions`. @throws Refusal */
export function chatQuestion(body: unknown, models: ServedModels, json?: string): Question {
  const given = parseFields(fields, body)
  const model = modelNamed(models, given.model)
  const messages = given.messages.map(chatMessage)
  const { tools, constraint } = chatConstraint(given, model.chat)
  const shared = sharedQuestion(given, model, constraint)
  const limits = { field: 'messages', model, escalate: shared.escalate } as const
  const begins = model.chat === plainChat ? model.begins : [] // a model's own template writes them
  const continues = given.continue_final_message
  if (continues && constraint && constraint.content !== 'text')
    throw invalidField('continue_final_message', 'false, as a format or a forced call applies to a whole answer')
  const offered = tools.length > 0 && json ? writtenTools(body, json) : tools
  const tokens = encodePrompt(chatPrompt(model.chat, messages, offered, given), limits, begins)
  const text = messages.flatMap(({ role, content }) => (role === 'user' ? content : [])).join('\n')
  return {
    ...shared,
    prompts: [{ tokens, text, continues }],
    count: countOf(given.max_completion_tokens ?? given.max_tokens),
    alternatives: given.logprobs ? given.top_logprobs : undefined,
  }
}
