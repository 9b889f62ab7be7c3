import * as tf from '@tensorflow/tfjs-core'
import type * as z from 'zod'
import { settings } from '../../core/settings/setting.ts'
import { attentionLayer } from './attention.ts'
import { type BlockSizes, blockSizes, prunedSetting, rejectPruned } from './block-sizes.ts'
import { classifier } from './classifier.ts'
import { expertSettings, rejectRoute, withRoute } from './expert-settings.ts'
import { feedForwardLayer } from './feed-forward.ts'
import { constant, embeddingDeviation, headGain, normal, residualDeviations, waves, zeros } from './initialize.ts'
import { languageHead } from './language-head.ts'
import { layerNorm, overRows } from './layers.ts'
import type { Layer, ModelPart, SequenceModel } from './model.ts'
import { modelFor } from './model-kind.ts'
import { residualBlock } from './residual.ts'
import { rejectHeads, transformerSettings } from './transformer-settings.ts'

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
  const { context, vocabulary } = init
  const blocks = blockSizes(gptSizes(init)).map((sizes, i) => block(init, sizes, i))
  const model = classifier({ parts: [embedding(init), ...blocks, head(init)], targets: [context] })
  // In a mixture, the tokens of a batch compete for room at the experts.
  return { ...model, context, vocabulary, separable: init.route !== 'token' }
}

/** What its blocks have, before pruning. */
export const gptSizes = <T extends { width: number; heads: number }>(model: T) => ({
  ...model,
  keyValueHeads: model.heads,
  inner: 4 * model.width,
})

/** The tokens' vectors, which the head also reads. */
const tokenWeight = ({ vocabulary, width }: GptInit) => ({
  name: 'wte.weight',
  shape: [vocabulary, width],
  initialize: normal(embeddingDeviation({ vocabulary, width })),
})

/** [batch, time] tokens -> [batch, time, width] */
function embedding(init: GptInit): ModelPart {
  const { context, width } = init
  return {
    name: 'embedding',
    parameters: [
      tokenWeight(init),
      { name: 'wpe.weight', shape: [context, width], initialize: waves(context, width, embeddingDeviation(init)) },
    ],
    input: { shape: [context], dtype: 'int32' },
    run(p, tokens, _training, packing) {
      if (packing) return tf.add(tf.gather(p['wte.weight']!, tokens), tf.gather(p['wpe.weight']!, packing.positions))
      const time = tokens.shape[1]!
      const positions = time === context ? p['wpe.weight']! : tf.slice(p['wpe.weight']!, [0, 0], [time, width])
      return tf.add(tf.gather(p['wte.weight']!, tokens), positions)
    },
  }
}

/** A transformer block, [batch, time, width] -> the same shape: attention and a feed-forward layer with residual connections. */
function block(init: GptInit, sizes: BlockSizes, i: number): ModelPart {
  const { context, width } = init
  const dense = { ...init, ...sizes, deviations: residualDeviations(init) }
  return residualBlock({ name: `blocks-${i}`, input: { shape: [context, width], dtype: 'float32' } }, [
    { norm: norm(`h.${i}.ln_1`, width), branch: slice => attentionLayer(dense, `h.${i}.attn`, slice) },
    { norm: norm(`h.${i}.ln_2`, width), branch: slice => feedForwardLayer(dense, `h.${i}.mlp`, slice) },
  ])
}

const head = (init: GptInit): ModelPart =>
  languageHead({
    input: { shape: [init.context, init.width], dtype: 'float32' },
    norm: norm('ln_f', init.width, headGain(init)),
    weight: tokenWeight(init),
    tied: true,
  })

const norm = (name: string, width: number, gain = 1): Layer => ({
  parameters: [
    { name: `${name}.weight`, shape: [width], initialize: constant(gain) },
    { name: `${name}.bias`, shape: [width], initialize: zeros },
  ],
  run: (p, x) => overRows(x, rows => layerNorm(rows, p[`${name}.weight`]!, p[`${name}.bias`]!)),
})
