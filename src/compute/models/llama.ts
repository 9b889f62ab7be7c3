import { describeLlama } from './describe-llama.ts'
import { gatedFeedForwardLayer } from './gated-feed-forward.ts'
import { groupedAttentionLayer } from './grouped-attention.ts'
import { residualDeviations } from './initialize.ts'
import { type LlamaSettings, llamaSettings } from './llama-settings.ts'
import type { SequenceModel } from './model.ts'
import { modelFor } from './model-kind.ts'
import { transformerFrom } from './transformer-parts.ts'

export interface LlamaInit extends LlamaSettings {
  /** Tokens are in [0, vocabulary). */
  vocabulary: number
}

export const llamaModel = modelFor('text', llamaSettings, (settings, { vocabulary }) =>
  llama({ ...settings, vocabulary }),
)

/** Llama (Touvron et al. 2023) and its descendants: RoPE, RMSNorm, gated feed-forward layers and grouped-query attention. */
export function llama(init: LlamaInit): SequenceModel {
  const description = describeLlama(init, init.vocabulary)
  const deviations = residualDeviations(init)
  const model = transformerFrom(description, block => [
    slice => groupedAttentionLayer(description, block, deviations, slice),
    slice => gatedFeedForwardLayer(block, deviations, slice),
  ])
  return { ...model, separable: true }
}
