import * as z from 'zod'
import {
  type ChatTemplate,
  plainChat,
  type TemplateMessage,
  type Tool,
  type ToolCall,
} from '../../compute/data/chat/chat-template.ts'
import { renderChat } from '../../compute/data/chat/tool-chat.ts'
import { parseAsWritten } from '../../compute/data/chat/written-numbers.ts'
import { toolOf } from '../../compute/data/files/record-tools.ts'
import { isMapping } from '../../core/settings/merge.ts'
import type { ServedModels } from '../served-model.ts'
import { chatConstraint, formatFields, toolFields } from './constraint-fields.ts'
import {
  countOf,
  isEmpty,
  MOST_ALTERNATIVES,
  parseFields,
  requireShallow,
  sharedFields,
  sharedQuestion,
  tokenLimit,
  unsupported,
} from './fields.ts'
import { modelNamed } from './model-named.ts'
import { encodePrompt } from './prompt.ts'
import type { Question } from './question.ts'
import { invalidField } from './refusal.ts'

const content = z.union([z.string(), z.array(z.object({ type: z.literal('text'), text: z.string() }))])

const call = z.object({
  id: z.string().optional(),
  function: z.object({ name: z.string(), arguments: z.unknown().optional() }),
})

const messageFields = z.object({
  role: z.enum(['system', 'developer', 'user', 'assistant', 'tool']),
  content: z
    .unknown()
    .refine(value => content.safeParse(value).success, 'a text, or a list of parts of type text')
    .transform(value => value as z.output<typeof content>)
    .optional(),
  tool_calls: z.array(call).optional(),
  tool_call_id: z.string().optional(),
  reasoning_content: z.string().optional(),
  function_call: unsupported(() => false),
})

/**
 * Converts a message of a request to what chat templates take. `developer` is the newer name of `system`.
 * @throws Refusal
 */
function chatMessage(given: z.output<typeof messageFields>, index: number): TemplateMessage {
  const { role, content = [], tool_calls: calls = [], tool_call_id, reasoning_content } = given
  if (given.content === undefined && role !== 'assistant') throw invalidField(`messages.${index}.content`, 'a text')
  if (calls.length > 0 && role !== 'assistant')
    throw invalidField(`messages.${index}.role`, 'assistant, as it has `tool_calls`')
  return {
    role: role === 'developer' ? 'system' : role,
    content: typeof content === 'string' ? content : content.map(part => part.text).join('\n'),
    // Templates test whether these keys are present.
    ...(calls.length > 0 && {
      tool_calls: calls.map((each, i) => toolCall(each, `messages.${index}.tool_calls.${i}`)),
    }),
    ...(tool_call_id !== undefined && { tool_call_id }),
    ...(reasoning_content && { reasoning_content }),
  }
}

/** Converts a tool call. The API has its arguments as JSON text, and templates take an object. */
function toolCall({ id, function: { name, arguments: given } }: z.output<typeof call>, field: string): ToolCall {
  const values = typeof given === 'string' ? parsed(given || '{}') : (given ?? {})
  if (!isMapping(values)) throw invalidField(`${field}.function.arguments`, 'a JSON object')
  requireShallow(values, `${field}.function.arguments`)
  return { id, type: 'function', function: { name, arguments: values } }
}

function parsed(text: string): unknown {
  try {
    return parseAsWritten(text)
  } catch {
    return undefined
  }
}

/** The request's fields that steer the chat template, as transformers and vLLM name them. */
const templateFields = {
  chat_template_kwargs: z
    .unknown()
    .refine(isMapping, 'a JSON object')
    .transform(value => value as Record<string, unknown>)
    .optional(),
  add_generation_prompt: z.boolean().optional(),
  continue_final_message: z.boolean().default(false),
}

/** Marks the end of the last message, so that the template's closing text can be cut off behind it. */
const CUT = 'MURMURCONTINUES'

/** Renders a conversation as the text of a prompt. @throws Refusal */
function chatPrompt(
  chat: ChatTemplate,
  messages: readonly TemplateMessage[],
  tools: readonly Tool[],
  given: z.output<z.ZodObject<typeof templateFields>>,
): string {
  const { chat_template_kwargs: variables, continue_final_message: continues } = given
  requireShallow(variables, 'chat_template_kwargs')
  const options = { tools, variables, addGenerationPrompt: given.add_generation_prompt ?? !continues }
  if (!continues) return renderChat(chat, messages, options)
  if (options.addGenerationPrompt) throw invalidField('add_generation_prompt', 'false beside `continue_final_message`')
  const last = messages.at(-1)!
  const text = renderChat(chat, messages.with(-1, { ...last, content: last.content + CUT }), options)
  if (text.includes(CUT) && !last.tool_calls) return text.slice(0, text.lastIndexOf(CUT))
  throw invalidField('continue_final_message', "false, as the prompt does not end with the last message's text")
}

/**
 * Returns the tools of a valid request with their keys and numbers as the client wrote them, which is how training
 * reads them.
 */
function writtenTools(body: unknown, json: string): Tool[] {
  requireShallow(body, 'body', 200)
  return (parseAsWritten(json) as { tools: Tool[] }).tools.map(tool => toolOf(tool.function))
}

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
