import { type ChatTemplate, plainChat, type TemplateTokens } from '../compute/data/chat/chat-template.ts'
import { jinjaChat } from '../compute/data/chat/jinja-chat.ts'
import { invalidModel } from './invalid-model.ts'
import type { ModelTokens } from './language-model.ts'

/** The template `plainChat`, written in Jinja. */
const PLAIN =
  "{% for message in messages %}{% if not loop.first and message['role'] != 'assistant' %}{{ '\\n' }}{% endif %}{{ message['content'] }}{% endfor %}"
const PLAIN_WITH_BOS = `{{ bos_token }}${PLAIN}`

/**
 * Returns the chat template to write into an exported model. Without one, transformers would refuse to chat, and
 * llama.cpp would assume ChatML.
 */
export const exportedTemplate = ({ chat, begins }: Pick<ModelTokens, 'chat' | 'begins'>): string =>
  chat.source?.jinja ?? (begins.length > 0 ? PLAIN_WITH_BOS : PLAIN)

/**
 * Compiles the chat template from a model's files, or returns the plain one if there is none.
 * @throws MurmurError `CHECKPOINT_INVALID` if it cannot be parsed
 */
export function chatOf(path: string, template: string | undefined, tokens: TemplateTokens): ChatTemplate {
  if (template === undefined || template === PLAIN || template === PLAIN_WITH_BOS) return plainChat
  try {
    return jinjaChat(template, tokens)
  } catch (cause) {
    throw invalidModel(path, `expected a chat template in Jinja: ${(cause as Error).message}`, cause)
  }
}
