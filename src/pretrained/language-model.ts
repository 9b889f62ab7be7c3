import { type ChatTemplate, plainChat, type TemplateTokens } from '../compute/data/chat/chat-template.ts'
import { jinjaChat } from '../compute/data/chat/jinja-chat.ts'
import type { Tokenizer } from '../compute/data/tokenizers/tokenizer.ts'
import type { SequenceModel } from '../compute/models/model.ts'
import type { ModelConfig } from '../compute/models/registry.ts'
import type { SoftPrompt } from '../compute/models/soft-prompt.ts'
import type { ParameterLayout } from '../core/model/layout.ts'
import type { GenerationSettings } from './generation-settings.ts'
import { invalidModel } from './invalid-model.ts'
import type { ModelMarks } from './model-marks.ts'

/** A model that continues text, with its weights, tokenizer and chat template, in whichever format it was stored. */
export interface LanguageModel extends ModelMarks {
  /** The name by which clients ask for the model. */
  readonly name: string
  readonly settings: ModelConfig
  readonly model: SequenceModel
  readonly memory: { layout: ParameterLayout; parameters: Float32Array<SharedArrayBuffer> }
  /**
   * The soft prompt that goes in front of every sequence. `memory` is then the untuned base, and `model.context` what
   * is left for text.
   */
  readonly softPrompt?: SoftPrompt | undefined
  readonly tokenizer: Tokenizer
  readonly chat: ChatTemplate
  /** The tokens in front of a text that is no conversation. A chat template writes its own. */
  readonly begins: readonly number[]
  /** The tokens after which a text is over. */
  readonly ends: readonly number[]
  /** The special tokens that the model's files name, which exports hand on. Absent for a model trained from scratch. */
  readonly special?: SpecialTokenIds
  /** The sampling settings of the model's files, which exports hand on too. */
  readonly generation?: GenerationSettings | undefined
}

/** The tokens that a model's files name as `bos_token`, `eos_token` and so on. */
export type SpecialTokenIds = Readonly<Partial<Record<'bos' | 'eos' | 'pad' | 'unk', number | undefined>>>

/** How a model encodes texts and conversations. */
export type ModelTokens = Pick<LanguageModel, 'tokenizer' | 'chat' | 'begins' | 'ends' | 'special' | 'generation'>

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
