import type { ModelConfig } from '../../compute/models/registry.ts'
import { type Architecture, countMatching, numberIn } from './architecture.ts'

type GptConfig = Extract<ModelConfig, { kind: 'gpt' }>

/** Width of an attention head in every GPT-2 (Radford et al. 2019): a guess where the number of heads is unknown. */
const HEAD_WIDTH = 64

const fixed = { activation_function: 'gelu_new', layer_norm_epsilon: 1e-5 }

/** GPT2LMHeadModel, which `models/gpt.ts` computes. */
export const gpt2: Architecture<GptConfig> = {
  embedding: 'wte.weight',
  hidden: ['heads'],
  fixed: { ...fixed, scale_attn_weights: true, scale_attn_by_inverse_layer_idx: false },
  read: config => {
    const heads = numberIn(config, 'n_head')
    return heads === undefined ? {} : { heads }
  },
  settingsOf: (shapes, known) => {
    const [, width] = shapes.get('wte.weight') ?? []
    const [context] = shapes.get('wpe.weight') ?? []
    const layers = countMatching(shapes, /^h\.\d+\.ln_1\.weight$/)
    if (!width || !context || layers === 0) return undefined
    const heads = known.heads ?? (width % HEAD_WIDTH === 0 ? width / HEAD_WIDTH : 1)
    return { kind: 'gpt', layers, width, heads, context }
  },
  write: ({ layers, width, heads, context }) => ({
    architectures: ['GPT2LMHeadModel'],
    model_type: 'gpt2',
    ...fixed,
    n_positions: context,
    n_embd: width,
    n_layer: layers,
    n_head: heads,
    n_inner: null,
    resid_pdrop: 0,
    embd_pdrop: 0,
    attn_pdrop: 0,
  }),
}
