import type * as z from 'zod'
import { settings } from '../../core/settings/setting.ts'
import { attentionLayer } from './attention.ts'
import { headMatrix, type Matrix, type TransformerDescription } from './description.ts'
import { expertSettings, rejectRoute, withRoute } from './expert-settings.ts'
import { feedForwardLayer } from './feed-forward.ts'
import { residualDeviations } from './initialize.ts'
import type { SequenceModel } from './model.ts'
import { modelFor } from './model-kind.ts'
import { transformerFrom } from './transformer-parts.ts'
import { blockSizes, prunedSetting, rejectHeads, rejectPruned, transformerSettings } from './transformer-settings.ts'

const options = settings(
  { description: 'A decoder-only transformer over text.', source: 'Radford et al. 2019, GPT-2' },
  {
    ...transformerSettings,
    ...expertSettings,
    ...prunedSetting,
  },
)
  .superRefine(rejectHeads)
  .superRefine((model, context) => rejectPruned(gptSizes(model), context))
  .superRefine(rejectRoute)
  .overwrite(withRoute)

export interface GptInit extends z.output<typeof options> {
  /** Tokens are in [0, vocabulary). */
  vocabulary: number
}

export const gptModel = modelFor('text', options, (settings, { vocabulary }) => gpt({ ...settings, vocabulary }))

/**
 * A decoder-only transformer like GPT-2 (Radford et al. 2019): learned position embeddings, pre-norm blocks, GELU, and
 * an output layer tied to the token embedding. Parameters have the names and shapes of Hugging Face's GPT-2. Batches
 * hold `inputs` and `targets`, int32 [batch, context].
 */
export function gpt(init: GptInit): SequenceModel {
  const description = describeGpt(init, init.vocabulary)
  const model = transformerFrom(description, ({ heads, feedForward: [into] }, i) => {
    const dense = {
      ...init,
      heads,
      size: description.headSize,
      inner: into.outputs,
      deviations: residualDeviations(init),
    }
    return [slice => attentionLayer(dense, `h.${i}.attn`, slice), slice => feedForwardLayer(dense, `h.${i}.mlp`, slice)]
  })
  // In a mixture, the tokens of a batch compete for room at the experts.
  return { ...model, separable: init.route !== 'token' }
}

/** Adds the sizes that a GPT's settings imply for its blocks before pruning. */
export const gptSizes = <T extends { width: number; heads: number }>(model: T) => ({
  ...model,
  keyValueHeads: model.heads,
  inner: 4 * model.width,
})

/** Describes a GPT as plain data, leaving out any experts that it has. */
export function describeGpt(settings: z.output<typeof options>, vocabulary: number): TransformerDescription {
  const { width, heads, context } = settings
  const dense = (name: string, inputs: number, outputs: number): Matrix => ({
    tensors: [`${name}.weight`],
    inputs,
    outputs,
    transposed: false,
    bias: `${name}.bias`,
  })
  return {
    width,
    headSize: width / heads,
    context,
    vocabulary,
    embeddings: { tokens: 'wte.weight', positions: 'wpe.weight' },
    norm: { kind: 'layer', epsilon: 1e-5 },
    blocks: blockSizes(gptSizes(settings)).map(({ heads, keyValueHeads, size, inner }, i) => ({
      norms: [{ before: `h.${i}.ln_1` }, { before: `h.${i}.ln_2` }],
      heads,
      keyValueHeads,
      attention: [
        dense(`h.${i}.attn.c_attn`, width, 3 * heads * size),
        dense(`h.${i}.attn.c_proj`, heads * size, width),
      ],
      feedForward: [dense(`h.${i}.mlp.c_fc`, width, inner), dense(`h.${i}.mlp.c_proj`, inner, width)],
      activation: 'gelu',
    })),
    lastNorm: 'ln_f',
    head: headMatrix('wte.weight', { width, vocabulary }),
  }
}
