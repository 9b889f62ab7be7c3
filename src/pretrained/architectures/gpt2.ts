import * as z from 'zod'
import type { ModelConfig } from '../../compute/models/registry.ts'
import type { StoredValues } from '../gguf/header-bytes.ts'
import { type ReadStoredModel, translated } from '../gguf/stored-model.ts'
import { readFields } from '../read-fields.ts'
import { type Architecture, countMatching, numberIn } from './architecture.ts'

type GptConfig = Extract<ModelConfig, { kind: 'gpt' }>

/** Width of an attention head in every GPT-2 (Radford et al. 2019): a guess where the number of heads is unknown. */
const HEAD_WIDTH = 64

const fixed = { activation_function: 'gelu_new', layer_norm_epsilon: 1e-5 }

/** The epsilon of the norms in every GPT-2. The file has it as a float32. */
const EPSILON = Math.fround(1e-5)

const sizesSchema = z.object({
  block_count: z.int(),
  embedding_length: z.int(),
  context_length: z.int(),
  'attention.head_count': z.int(),
  'attention.layer_norm_epsilon': z.literal(EPSILON),
})

const blockNames = {
  ln_1: 'attn_norm',
  'attn.c_attn': 'attn_qkv',
  'attn.c_proj': 'attn_output',
  ln_2: 'ffn_norm',
  'mlp.c_fc': 'ffn_up',
  'mlp.c_proj': 'ffn_down',
}

const nameOf = translated({ wte: 'token_embd', wpe: 'position_embd', ln_f: 'output_norm' }, 'h', blockNames)

/** What a file says of a model's sizes. */
const gpt2Sizes = ({ layers, width, heads, context }: GptConfig): StoredValues => ({
  block_count: { type: 'uint32', value: layers },
  embedding_length: { type: 'uint32', value: width },
  feed_forward_length: { type: 'uint32', value: 4 * width },
  context_length: { type: 'uint32', value: context },
  'attention.head_count': { type: 'uint32', value: heads },
  'attention.layer_norm_epsilon': { type: 'float32', value: EPSILON },
})

/** GPT-2, whose head has the weights of its embedding; some files repeat them. */
const storedGpt2: ReadStoredModel = sizes => {
  const read = readFields(sizesSchema, sizes)
  return {
    settings: {
      kind: 'gpt',
      layers: read.block_count,
      width: read.embedding_length,
      heads: read['attention.head_count'],
      context: read.context_length,
    },
    nameOf,
    orderOf: name => ({ kind: /\.c_\w+\.weight$/.test(name) ? 'transposed' : 'same' }),
    repeated: 'output.weight',
  }
}

/** GPT2LMHeadModel, which `models/gpt.ts` computes. */
export const gpt2: Architecture<GptConfig> = {
  kind: 'gpt',
  modelType: 'gpt2',
  className: 'GPT2LMHeadModel',
  peft: { prefix: 'base_model.model.transformer.', isInputsFirst: true },
  gguf: { name: 'gpt2', read: storedGpt2, write: settings => ({ values: gpt2Sizes(settings) }) },
  embedding: 'wte.weight',
  hidden: ['heads'],
  fixed: { ...fixed, scale_attn_weights: true, scale_attn_by_inverse_layer_idx: false },
  read: ({ values }) => {
    const heads = numberIn(values, 'n_head')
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
