import { plainChat } from '../../compute/data/chat/chat-template.ts'
import { formatOfTokenizer } from '../../compute/data/chat/text-format.ts'
import type { SitePrompt } from '../../compute/data/examples/site-prompt.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'
import { trainedChat } from '../adapters/trained-chat.ts'
import type { RunSpecification } from '../specification/schema.ts'

/** Completes a run's language model with its name, settings and chat template from the specification. */
export function runLanguageModel(
  { name, model: settings, data }: RunSpecification,
  text: Pick<LanguageModel, 'model' | 'memory' | 'tokenizer'> & Partial<LanguageModel>,
  site?: SitePrompt,
): LanguageModel {
  const model = { settings, chat: plainChat, ...formatOfTokenizer(text.tokenizer), ...text, name }
  return { ...model, chat: text.chat ?? trainedChat(model, { data }, site) }
}
