import * as z from 'zod'
import type { ChatTemplate, TemplateMessage, Tool } from '../../compute/data/chat-template.ts'
import { toolOf } from '../../compute/data/files/record-tools.ts'
import { renderChat } from '../../compute/data/tool-chat.ts'
import { parseAsWritten } from '../../compute/data/written-numbers.ts'
import { isMapping } from '../../core/settings/merge.ts'
import { requireShallow } from './fields.ts'
import { invalidField } from './refusal.ts'

/** The request's fields that steer the chat template, as transformers and vLLM name them. */
export const templateFields = {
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
export function chatPrompt(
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
export function writtenTools(body: unknown, json: string): Tool[] {
  requireShallow(body, 'body', 200)
  return (parseAsWritten(json) as { tools: Tool[] }).tools.map(tool => toolOf(tool.function))
}
