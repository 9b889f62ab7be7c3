import { plainChat } from '../../compute/data/chat-template.ts'
import { formatOfTokenizer } from '../../compute/data/text-format.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'
import type { RunSpecification } from '../specification/schema.ts'

/** A run's language model with what its specification says of it. It was taught no conversations, unless `text` has a template of them. */
export function runLanguageModel(
  { name, model: settings }: RunSpecification,
  text: Pick<LanguageModel, 'model' | 'memory' | 'tokenizer'> & Partial<LanguageModel>,
): LanguageModel {
  return { settings, chat: plainChat, ...formatOfTokenizer(text.tokenizer), ...text, name }
}
