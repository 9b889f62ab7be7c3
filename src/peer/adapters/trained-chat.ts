import type { ChatTemplate } from '../../compute/data/chat-template.ts'
import { jinjaChat } from '../../compute/data/jinja-chat.ts'
import { placeholderContent } from '../../compute/data/own-placeholder.ts'
import { plainTemplate, systemPreamble, toolPreamble } from '../../compute/data/own-templates.ts'
import type { TextConfig } from '../../compute/data/text-data.ts'
import type { ModelTokens } from '../../pretrained/language-model.ts'
import type { RunSpecification } from '../specification/schema.ts'

/**
 * The template that gives the prompts which a run has trained on: with `data.system` as the default system message, and with tools. All of
 * it is in the template's source, so that exported models have it too.
 */
export function trainedChat(model: ModelTokens, { data }: Pick<RunSpecification, 'data'>): ChatTemplate {
  const { chat, tokenizer } = model
  if (data.kind !== 'text' || !hasExamples(data)) return chat
  const { jinja, ...tokens } = chat.source ?? { jinja: plainTemplate(tokenizer, model) }
  return jinjaChat((data.system ? systemPreamble(data.system) : '') + toolPreamble(chat) + jinja, tokens)
}

/** Runs of earlier releases do not say so, but their settings and file names do. */
function hasExamples({ paths, system, fields }: TextConfig): boolean {
  if (system !== undefined || placeholderContent(paths) === 'examples') return true
  return fields ? !fields.text : paths.some(path => /\.jsonl?\b/i.test(path))
}
