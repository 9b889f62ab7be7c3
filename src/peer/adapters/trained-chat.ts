import type { ChatTemplate } from '../../compute/data/chat-template.ts'
import { jinjaChat } from '../../compute/data/jinja-chat.ts'
import type { RunSpecification } from '../specification/schema.ts'

/**
 * The base's chat template with `data.system` as its default system message: the adapter has never seen the base's own. It is part of the
 * template's source, so that exported models have it too.
 */
export function trainedChat(chat: ChatTemplate, { data }: Pick<RunSpecification, 'data'>): ChatTemplate {
  if (!chat.source || data.kind !== 'text' || data.system === undefined) return chat
  const { jinja, ...tokens } = chat.source
  // Jinja engines agree on few escapes.
  const literal = `'${data.system.replaceAll(/['\\]/g, '\\$&').replaceAll('\n', '\\n').replaceAll('\r', '\\r')}'`
  const system = `{% if messages[0]['role'] != 'system' %}{% set messages = [{'role': 'system', 'content': ${literal}}] + messages %}{% endif %}\n`
  return jinjaChat(system + jinja, tokens)
}
