import type { ChatTemplate } from '../compute/data/chat-template.ts'
import type { Tokenizer } from '../compute/data/tokenizer.ts'
import type { SequenceModel } from '../compute/models/model.ts'
import type { ModelConfig } from '../compute/models/registry.ts'
import type { SoftPrompt } from '../compute/models/soft-prompt.ts'
import type { ParameterLayout } from '../core/layout.ts'
import type { GenerationSettings } from './generation-settings.ts'

/** A model that continues text, with all that an answer needs, wherever it came from. */
export interface LanguageModel {
  /** What clients call it. */
  readonly name: string
  readonly settings: ModelConfig
  readonly model: SequenceModel
  readonly memory: { layout: ParameterLayout; parameters: Float32Array<SharedArrayBuffer> }
  /** Goes in front of every sequence. `memory` is then the untuned base, and `model.context` what is left for text. */
  readonly softPrompt?: SoftPrompt | undefined
  readonly tokenizer: Tokenizer
  readonly chat: ChatTemplate
  /** Tokens in front of a text that is no conversation: a chat template writes its own. */
  readonly begins: readonly number[]
  /** Tokens after which a text is over. */
  readonly ends: readonly number[]
  /** Exports hand these on. Absent for a model trained from scratch. */
  readonly special?: SpecialTokenIds
  /** How its files ask to be sampled. Exports hand these on too. */
  readonly generation?: GenerationSettings | undefined
}

/** The tokens that a model's files name as `bos_token`, `eos_token` and so on. */
export type SpecialTokenIds = Readonly<Partial<Record<'bos' | 'eos' | 'pad' | 'unk', number | undefined>>>

/** How a model encodes texts and conversations. */
export type ModelTokens = Pick<LanguageModel, 'tokenizer' | 'chat' | 'begins' | 'ends' | 'special' | 'generation'>
