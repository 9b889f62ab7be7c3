import type { ModelConfig } from '../../compute/models/registry.ts'
import { LONGEST_CONTEXT } from '../../compute/models/transformer-settings.ts'
import { type Architecture, countMatching, numberIn } from './architecture.ts'

type LlamaConfig = Extract<ModelConfig, { kind: 'llama' }>

/** Where `config.json` does not say it: the defaults of transformers' LlamaConfig. */
const defaults = { heads: 32, context: 2048, rotaryBase: 10_000, epsilon: 1e-6 }

/** Widths of an attention head, the usual one first: guesses where the number of heads is unknown. */
const HEAD_WIDTHS = [64, 32, 16, 8, 4, 2]

const fixed = {
  model_type: 'llama', // others have the same names, and compute something else
  hidden_act: 'silu',
  rope_scaling: null,
  attention_bias: false,
  mlp_bias: false,
}

/** LlamaForCausalLM, which `models/llama.ts` computes. */
export const llama: Architecture<LlamaConfig> = {
  embedding: 'model.embed_tokens.weight',
  hidden: ['heads', 'rotaryBase', 'epsilon'],
  fixed: { ...fixed, 'rope_parameters.rope_type': 'default' },
  read: config => ({
    heads: numberIn(config, 'num_attention_heads') ?? defaults.heads,
    context: Math.min(numberIn(config, 'max_position_embeddings') ?? defaults.context, LONGEST_CONTEXT),
    rotaryBase: numberIn(config, 'rope_theta') ?? numberIn(config, 'rope_parameters.rope_theta') ?? defaults.rotaryBase,
    epsilon: numberIn(config, 'rms_norm_eps') ?? defaults.epsilon,
    ...(typeof config.tie_word_embeddings === 'boolean' && { tied: config.tie_word_embeddings }),
  }),
  settingsOf: (shapes, known) => {
    const [, width] = shapes.get('model.embed_tokens.weight') ?? []
    const rowsOf = (name: string) => shapes.get(`model.layers.0.${name}.weight`)?.[0]
    const [keys, inner] = [rowsOf('self_attn.k_proj'), rowsOf('mlp.gate_proj')]
    const layers = countMatching(shapes, /^model\.layers\.\d+\.input_layernorm\.weight$/)
    if (!width || !keys || !inner || layers === 0) return undefined
    const { heads, context, rotaryBase, epsilon, tied } = {
      ...defaults,
      heads: width / (HEAD_WIDTHS.find(size => width % size === 0 && keys % size === 0) ?? 1),
      tied: !shapes.has('lm_head.weight'),
      ...known,
    }
    const keyValueHeads = (keys * heads) / width
    return { kind: 'llama', layers, width, heads, context, keyValueHeads, inner, rotaryBase, epsilon, tied }
  },
  write: ({ layers, width, heads, keyValueHeads, inner, context, rotaryBase, epsilon }) => ({
    architectures: ['LlamaForCausalLM'],
    ...fixed,
    max_position_embeddings: context,
    hidden_size: width,
    intermediate_size: inner,
    num_hidden_layers: layers,
    num_attention_heads: heads,
    num_key_value_heads: keyValueHeads,
    rope_theta: rotaryBase,
    rms_norm_eps: epsilon,
    attention_dropout: 0,
  }),
}
