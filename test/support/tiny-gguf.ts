import { gpt } from '../../src/compute/models/gpt.ts'
import { llama } from '../../src/compute/models/llama.ts'
import { random } from '../../src/core/math/random.ts'
import { layoutParameters, type ParameterLayout } from '../../src/core/model/layout.ts'
import type { GgufContent } from './gguf-file.ts'
import { tinyTokenizerJson } from './tiny-tokenizer.ts'

const tokenizerJson = tinyTokenizerJson() as { model: { vocab: Record<string, number>; merges: [string, string][] } }
/** Of the tiny tokenizer, the last of which ends a text. */
export const tokens = Object.keys(tokenizerJson.model.vocab).toSorted(
  (a, b) => tokenizerJson.model.vocab[a]! - tokenizerJson.model.vocab[b]!,
)
const END = tokens.length - 1

const tokenizerMetadata = {
  'tokenizer.ggml.model': 'gpt2',
  'tokenizer.ggml.pre': 'gpt-2',
  'tokenizer.ggml.tokens': tokens,
  'tokenizer.ggml.merges': tokenizerJson.model.merges.map(pair => pair.join(' ')),
  'tokenizer.ggml.token_type': tokens.map((_, id) => (id === END ? 3 : 1)),
  'tokenizer.ggml.bos_token_id': END,
  'tokenizer.ggml.eos_token_id': END,
  'tokenizer.chat_template':
    "{% for message in messages %}{{ message['role'] + ': ' + message['content'] + eos_token }}{% endfor %}{% if add_generation_prompt %}assistant: {% endif %}",
}

export const sizes = { layers: 2, width: 32, heads: 2, context: 16 }
const vocabulary = tokens.length

export const gptLayout = layoutParameters(gpt({ ...sizes, vocabulary }).parameters)

/** Any parameters. */
export const parametersFor = ({ length }: ParameterLayout): Float32Array<ArrayBuffer> => {
  const stream = random('gguf')
  return Float32Array.from({ length }, () => stream.normal())
}

/** Where the file's value of some index is in the model's tensor. */
type Order = (index: number, shape: readonly number[]) => number

/** Tensors by llama.cpp's names, each with its values in the order of its converter. */
function storedTensors(
  layout: ParameterLayout,
  names: readonly (readonly [own: string | RegExp, stored: string])[],
  orderOf: (name: string) => Order | undefined,
): GgufContent['tensors'] {
  const parameters = parametersFor(layout)
  const stored = layout.tensors.map(({ name, shape, offset, length }) => {
    const values = parameters.slice(offset, offset + length)
    const order = orderOf(name)
    return [
      names.reduce((text, [own, stored]) => text.replace(own, stored), name),
      {
        shape: order === transposed ? shape.toReversed() : shape,
        bytes: new Uint8Array(values.map((value, i) => (order ? values[order(i, shape)]! : value)).buffer),
      },
    ]
  })
  return Object.fromEntries(stored)
}

const transposed: Order = (index, [rows = 1, columns = 1]) => (index % rows) * columns + Math.floor(index / rows)

/** `weights.reshape(heads, 2, size / 2, columns).swapaxes(1, 2)` in convert_hf_to_gguf.py. */
const paired =
  (heads: number): Order =>
  (index, [rows = 1, columns = 1]) => {
    const [half, row] = [rows / heads / 2, Math.floor(index / columns)]
    const [head, unit] = [Math.floor(row / half / 2), row % (2 * half)]
    return ((2 * head + (unit % 2)) * half + Math.floor(unit / 2)) * columns + (index % columns)
  }

const gpt2Names = [
  [/^h\./, 'blk.'],
  ['attn.c_attn', 'attn_qkv'],
  ['attn.c_proj', 'attn_output'],
  ['mlp.c_fc', 'ffn_up'],
  ['mlp.c_proj', 'ffn_down'],
  ['ln_1', 'attn_norm'],
  ['ln_2', 'ffn_norm'],
  ['ln_f', 'output_norm'],
  ['wte', 'token_embd'],
  ['wpe', 'position_embd'],
] as const

/** As llama.cpp's converter writes a GPT-2. */
export const tinyGpt2 = (): GgufContent => ({
  metadata: {
    'general.architecture': 'gpt2',
    'gpt2.block_count': sizes.layers,
    'gpt2.embedding_length': sizes.width,
    'gpt2.context_length': sizes.context,
    'gpt2.attention.head_count': sizes.heads,
    'gpt2.attention.layer_norm_epsilon': 1e-5,
    ...tokenizerMetadata,
  },
  tensors: storedTensors(gptLayout, gpt2Names, name => (/\.c_.*weight/.test(name) ? transposed : undefined)),
})

const llamaNames = [
  [/^model\.layers/, 'blk'],
  ['self_attn.o_proj', 'attn_output'],
  [/self_attn\.(.)_proj/, 'attn_$1'],
  [/mlp\.(\w+)_proj/, 'ffn_$1'],
  ['input_layernorm', 'attn_norm'],
  ['post_attention_layernorm', 'ffn_norm'],
  ['model.norm', 'output_norm'],
  ['model.embed_tokens', 'token_embd'],
  ['lm_head', 'output'],
] as const

export const llamaSettings = { ...sizes, keyValueHeads: 1, inner: 12, rotaryBase: 500, epsilon: 2 ** -10, tied: false }
export const llamaLayout = layoutParameters(llama({ ...llamaSettings, vocabulary }).parameters)

/** As llama.cpp's converter writes a Llama. */
export const tinyLlama = (): GgufContent => ({
  metadata: {
    ...tokenizerMetadata,
    'general.architecture': 'llama',
    'llama.block_count': llamaSettings.layers,
    'llama.embedding_length': llamaSettings.width,
    'llama.feed_forward_length': llamaSettings.inner,
    'llama.context_length': llamaSettings.context,
    'llama.attention.head_count': llamaSettings.heads,
    'llama.attention.head_count_kv': llamaSettings.keyValueHeads,
    'llama.attention.layer_norm_rms_epsilon': llamaSettings.epsilon,
    'llama.rope.freq_base': llamaSettings.rotaryBase,
  },
  tensors: storedTensors(llamaLayout, llamaNames, name => {
    if (name.includes('q_proj')) return paired(llamaSettings.heads)
    return name.includes('k_proj') ? paired(llamaSettings.keyValueHeads) : undefined
  }),
})
