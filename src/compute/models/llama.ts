import * as tf from '@tensorflow/tfjs-core'
import * as z from 'zod'
import { count, keyDocumentation, settings } from '../../core/settings/setting.ts'
import { type BlockSizes, blockSizes, prunedSetting, rejectPruned } from './block-sizes.ts'
import { classifier } from './classifier.ts'
import { gatedFeedForwardLayer } from './gated-feed-forward.ts'
import { groupedAttentionLayer } from './grouped-attention.ts'
import { constant, embeddingDeviation, headGain, normal, residualDeviations } from './initialize.ts'
import { languageHead } from './language-head.ts'
import { overRows, rmsNorm } from './layers.ts'
import type { Layer, ModelPart, SequenceModel } from './model.ts'
import { modelFor } from './model-kind.ts'
import { residualBlock } from './residual.ts'
import { rejectHeads, transformerSettings } from './transformer-settings.ts'

const options = settings(
  {
    description: 'A decoder-only transformer over text, with the architecture of most open language models.',
    source: 'Touvron et al. 2023, arXiv:2302.13971',
  },
  {
    ...transformerSettings,
    keyValueHeads: count(1024).default(2).register(keyDocumentation, {
      description: 'Heads of the keys and values of a block; `heads` must be divisible by it.',
      unit: 'heads',
      source: 'Ainslie et al. 2023, arXiv:2305.13245',
    }),
    inner: count(262_144).default(384).register(keyDocumentation, {
      description: 'Units of a feed-forward layer, each with a gate; by default three times `width`.',
      unit: 'units',
      source: 'Shazeer 2020, arXiv:2002.05202',
    }),
    rotaryBase: z.number().min(1).max(1e12).default(10_000).register(keyDocumentation, {
      description: 'Ratio of the longest wavelength of the rotary positions to the shortest; larger for long contexts.',
      source: 'Su et al. 2021, arXiv:2104.09864',
    }),
    epsilon: z.number().min(1e-12).max(0.1).default(1e-5).register(keyDocumentation, {
      description: 'Added to the mean square by which a norm divides.',
    }),
    tied: z.boolean().default(true).register(keyDocumentation, {
      description: 'The head has the weights of the token embedding, not its own.',
      source: 'Press & Wolf 2017, arXiv:1608.05859',
    }),
    ...prunedSetting,
  },
)
  .superRefine(rejectHeads)
  .superRefine(rejectPruned)
  .superRefine(({ width, heads, keyValueHeads }, context) => {
    const refuse = (key: string, value: number, message: string) =>
      context.addIssue({ code: 'custom', path: [key], message, params: { value } })
    if (heads % keyValueHeads !== 0) refuse('heads', heads, `divisible by \`keyValueHeads\`, ${keyValueHeads}`)
    if (width % heads === 0 && (width / heads) % 2 !== 0) {
      refuse('width', width, `an even multiple of \`heads\`, ${heads}, as rotary positions turn pairs of units`)
    }
  })

export interface LlamaInit extends z.output<typeof options> {
  /** Tokens are in [0, vocabulary). */
  vocabulary: number
}

export const llamaModel = modelFor('text', options, (settings, { vocabulary }) => llama({ ...settings, vocabulary }))

/**
 * A decoder-only transformer like Llama (Touvron et al. 2023): rotary positions, pre-norm blocks with RMSNorm, SwiGLU, and keys and
 * values that several heads share. Parameters have the names and shapes of Hugging Face's LlamaForCausalLM. Batches hold `inputs` and
 * `targets`, int32 [batch, context].
 */
export function llama(init: LlamaInit): SequenceModel {
  const { context, vocabulary } = init
  const blocks = blockSizes(init).map((sizes, i) => block(init, sizes, i))
  const model = classifier({ parts: [embedding(init), ...blocks, head(init)], targets: [context] })
  return { ...model, context, vocabulary, separable: true }
}

const EMBEDDING = 'model.embed_tokens.weight'

const tokenWeight = (name: string, { vocabulary, width }: LlamaInit) => ({
  name,
  shape: [vocabulary, width],
  initialize: normal(embeddingDeviation({ vocabulary, width })),
})

/** [batch, time] tokens -> [batch, time, width] */
const embedding = (init: LlamaInit): ModelPart => ({
  name: 'embedding',
  parameters: [tokenWeight(EMBEDDING, init)],
  input: { shape: [init.context], dtype: 'int32' },
  run: (p, tokens) => tf.gather(p[EMBEDDING]!, tokens),
})

/** A transformer block, [batch, time, width] -> the same shape: attention and a feed-forward layer with residual connections. */
function block(init: LlamaInit, sizes: BlockSizes, i: number): ModelPart {
  const dense = { ...init, ...sizes, deviations: residualDeviations(init) }
  const name = `model.layers.${i}`
  return residualBlock({ name: `blocks-${i}`, input: stream(init) }, [
    {
      norm: norm(`${name}.input_layernorm`, init),
      branch: slice => groupedAttentionLayer(dense, `${name}.self_attn`, slice),
    },
    {
      norm: norm(`${name}.post_attention_layernorm`, init),
      branch: slice => gatedFeedForwardLayer(dense, `${name}.mlp`, slice),
    },
  ])
}

const head = (init: LlamaInit): ModelPart =>
  languageHead({
    input: stream(init),
    norm: norm('model.norm', init, headGain(init)),
    weight: tokenWeight(init.tied ? EMBEDDING : 'lm_head.weight', init),
    tied: init.tied,
  })

/** The residual stream of one example. */
const stream = ({ context, width }: LlamaInit) => ({ shape: [context, width], dtype: 'float32' }) as const

const norm = (name: string, { width, epsilon }: LlamaInit, gain = 1): Layer => ({
  parameters: [{ name: `${name}.weight`, shape: [width], initialize: constant(gain) }],
  run: (p, x) => overRows(x, rows => rmsNorm(rows, p[`${name}.weight`]!, epsilon)),
})
