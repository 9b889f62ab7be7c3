import * as z from 'zod'
import type { TemplateMessage, ToolCall } from '../../compute/data/chat-template.ts'
import { parseAsWritten } from '../../compute/data/written-numbers.ts'
import { isMapping } from '../../core/settings/merge.ts'
import { requireShallow, unsupported } from './fields.ts'
import { invalidField } from './refusal.ts'

const content = z.union([z.string(), z.array(z.object({ type: z.literal('text'), text: z.string() }))])

const call = z.object({
  id: z.string().optional(),
  function: z.object({ name: z.string(), arguments: z.unknown().optional() }),
})

export const messageFields = z.object({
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
export function chatMessage(given: z.output<typeof messageFields>, index: number): TemplateMessage {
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
