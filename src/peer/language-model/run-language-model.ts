import { plainChat } from '../../compute/data/chat-template.ts'
import type { TokenizerConfig } from '../../compute/data/open-tokenizer.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'
import type { RunSpecification } from '../specification/schema.ts'

/** A run's language model with what its specification says of it. It was taught no conversations, unless `text` has a template of them. */
export function runLanguageModel(
  { name, model: settings }: RunSpecification,
  tokenizer: TokenizerConfig | undefined,
  text: Pick<LanguageModel, 'model' | 'memory' | 'tokenizer'> & Partial<LanguageModel>,
): LanguageModel {
  // A model sees an end of text only if its data names one: in GPT-2's vocabulary it is the last token.
  const ends = tokenizer?.kind === 'gpt2' ? [text.tokenizer.vocabulary - 1] : []
  return { settings, chat: plainChat, begins: [], ends, ...text, name }
}
