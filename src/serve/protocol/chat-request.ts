import * as z from 'zod'
import { plainChat } from '../../compute/data/chat-template.ts'
import { renderChat } from '../../compute/data/tool-chat.ts'
import type { ServedModels } from '../served-model.ts'
import { chatMessage, messageFields } from './chat-messages.ts'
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

const fields = z.object({
  ...sharedFields,
  ...formatFields,
  ...toolFields,
  messages: z.array(messageFields).refine(({ length }) => length > 0, 'a list of at least one message'),
  max_completion_tokens: tokenLimit,
  logprobs: z.boolean().default(false),
  top_logprobs: z.int().min(0).max(MOST_ALTERNATIVES).default(0),
  functions: unsupported(isEmpty),
})

/** The body of `/v1/chat/completions`. @throws Refusal */
export function chatQuestion(body: unknown, models: ServedModels): Question {
  const given = parseFields(fields, body)
  const model = modelNamed(models, given.model)
  const messages = given.messages.map(chatMessage)
  const { tools, constraint } = chatConstraint(given, model.chat)
  const shared = sharedQuestion(given, model, constraint)
  const limits = { field: 'messages', model, escalate: shared.escalate } as const
  const begins = model.chat === plainChat ? model.begins : [] // a model's own template writes them
  const tokens = encodePrompt(renderChat(model.chat, messages, { tools }), limits, begins)
  const text = messages.flatMap(({ role, content }) => (role === 'user' ? content : [])).join('\n')
  return {
    ...shared,
    prompts: [{ tokens, text, continues: false }],
    count: countOf(given.max_completion_tokens ?? given.max_tokens),
    alternatives: given.logprobs ? given.top_logprobs : undefined,
  }
}
