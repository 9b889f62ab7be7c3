import { gpt } from './gpt.ts'
import { llama } from './llama.ts'
import type { SequenceModel } from './model.ts'
import type { TransformerConfig } from './registry.ts'

/** The settings and vocabulary of a transformer over text, whose blocks several peers can share. */
export type TransformerInit = TransformerConfig & {
  /** Tokens are in [0, vocabulary). */
  vocabulary: number
}

export const transformer = (init: TransformerInit): SequenceModel => (init.kind === 'gpt' ? gpt(init) : llama(init))
