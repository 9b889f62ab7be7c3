import { type ChatTemplate, plainChat, type TemplateTokens } from '../compute/data/chat-template.ts'
import { jinjaChat } from '../compute/data/jinja-chat.ts'
import { invalidModel } from './invalid-model.ts'

/** The chat template in a model's files, or the plain one. @throws MurmurError `CHECKPOINT_INVALID` if it cannot be parsed */
export function chatOf(path: string, template: string | undefined, tokens: TemplateTokens): ChatTemplate {
  if (template === undefined) return plainChat
  try {
    return jinjaChat(template, tokens)
  } catch (cause) {
    throw invalidModel(path, `expected a chat template in Jinja: ${(cause as Error).message}`, cause)
  }
}
