import type { ChatTemplate } from '../../compute/data/chat-template.ts'
import { jinjaChat } from '../../compute/data/jinja-chat.ts'
import { placeholderContent } from '../../compute/data/own-placeholder.ts'
import { plainTemplate, systemPreamble, toolPreamble } from '../../compute/data/own-templates.ts'
import type { TextConfig } from '../../compute/data/text-data.ts'
import type { ModelTokens } from '../../pretrained/language-model.ts'
import type { RunSpecification } from '../specification/schema.ts'

type SiteChat = ChatTemplate & { shared?: ChatTemplate }

/**
 * The template that gives the prompts which a run has trained on: with `data.system` as the default system message, and with tools. All of
 * it is in the template's source, so that exported models have it too.
 * @param own the system message of this site's examples, which replaces `data.system`
 */
export function trainedChat(model: ModelTokens, { data }: Pick<RunSpecification, 'data'>, own?: string): SiteChat {
  const { chat, tokenizer } = model
  if (data.kind !== 'text' || (own === undefined && !hasExamples(data))) return chat
  const { jinja, ...tokens } = chat.source ?? { jinja: plainTemplate(tokenizer, model) }
  const withDefault = (system: string | undefined): ChatTemplate =>
    jinjaChat((system === undefined ? '' : systemPreamble(system)) + toolPreamble(chat) + jinja, tokens)
  const shared = withDefault(data.system || undefined)
  return own === undefined || own === data.system ? shared : Object.assign(withDefault(own), { shared })
}

/** The template for other peers: without a site's own text. */
export const sharedChat = (chat: SiteChat): ChatTemplate => chat.shared ?? chat

/** Runs of earlier releases do not say so, but their settings and file names do. */
function hasExamples({ paths, system, fields }: TextConfig): boolean {
  if (system !== undefined || placeholderContent(paths) === 'examples') return true
  return fields ? !fields.text : paths.some(path => /\.jsonl?\b/i.test(path))
}
