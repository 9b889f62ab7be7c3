import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { Tool } from '../../src/compute/data/chat/chat-template.ts'
import { tokenTexts } from '../../src/compute/data/tokenizers/tokenizer-json.ts'
import { folderToGguf } from '../../src/pretrained/gguf/folder-to-gguf.ts'
import { describeGguf } from '../../src/pretrained/gguf/open-gguf.ts'
import { withPlainNumbers } from '../../src/pretrained/huggingface/config-floats.ts'
import { folderTokens } from '../../src/pretrained/huggingface/folder-tokens.ts'
import { describeModelFolder } from '../../src/pretrained/huggingface/model-folder.ts'
import type { ModelTokens } from '../../src/pretrained/language-model.ts'
import { folderWith } from '../support/data-files.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { runPython, withPython } from '../support/references.ts'
import { sentencePieceJson, TEMPLATE } from '../support/tiny-model-folder.ts'
import { CHATML, chatTokenizer, configured, type Edits, edit, IM_END, tokenFolder } from '../support/token-folders.ts'

// Each case is a row of docs/reference/model-folders.md.

const messages = [
  { role: 'user', content: 'Route <case>17</case> the <x>.' },
  { role: 'assistant', content: 'the depot' },
  { role: 'user', content: 'Why?' },
] as const
const tools: Tool[] = [{ type: 'function', function: { name: 'route' } }]
const texts = [
  'the <case> a<case>b </case><x> <pad>theThe',
  ' the<|im_end|> the <|im_end|>the',
  'the</s>the<unk> <s> the',
]

const special = (content: string) => ({ content, special: true, normalized: false })
const decoder = (tokens: object): Edits => configured({ added_tokens_decoder: tokens })
const untemplated = configured({ chat_template: undefined })
const marked = (mark: string): string => `${mark} ${CHATML}\n`
const WITH_TOOLS = `{% macro name(tool) %}{{ tool.function.name }}{% endmacro %}\n{{ name(tools[0]) }} ${CHATML}\n  `
const NAMING = `{{ bos_token }} {{ eos_token }} {{ pad_token }} {{ sep_token }} {{ image_token }} ${CHATML}`
const PARTS =
  "{% for m in messages %}{% for part in m['content'] | selectattr('type', 'equalto', 'text') %}{{ part['text'] }}<|im_end|>{% endfor %}{% endfor %}"

const olderLlama = {
  ...sentencePieceJson(),
  pre_tokenizer: null,
  normalizer: {
    type: 'Sequence',
    normalizers: [
      { type: 'Prepend', prepend: '▁' },
      { type: 'Replace', pattern: { String: ' ' }, content: '▁' },
    ],
  },
}
const llama = (keys: object): Edits => ({
  'tokenizer.json': olderLlama,
  'tokenizer_config.json': {
    tokenizer_class: 'LlamaTokenizer',
    bos_token: '<s>',
    eos_token: '</s>',
    unk_token: '<unk>',
    chat_template: TEMPLATE,
    ...keys,
  },
})

/** transformers mends the pattern only in a vocabulary as large as Mistral's. */
function largeTokenizer(): object {
  const json = chatTokenizer()
  const all = [...tokenTexts(json), ...Array.from({ length: 100_000 }, (_, i) => `unused${i}`)]
  const words = { type: 'Split', pattern: { Regex: ' ?\\S+' }, behavior: 'Isolated', invert: false }
  return {
    ...json,
    pre_tokenizer: { type: 'Sequence', pretokenizers: [words, { ...json.pre_tokenizer, use_regex: false }] },
    model: { ...json.model, vocab: Object.fromEntries(all.map((text, id) => [text, id])) },
  }
}

const MISTRAL = { model_type: 'mistral', architectures: ['MistralForCausalLM'], sliding_window: null }
const SAMPLING = `{"do_sample": true, "temperature": 2.0, "top_p": 0.9, "top_k": 20, "min_p": 0.1, "repetition_penalty": 2.0,
  "no_repeat_ngram_size": 3, "suppress_tokens": [7], "sequence_bias": [[[9], -3.0]], "max_new_tokens": 50, "eos_token_id": ${IM_END}}`

const bases: Record<string, Parameters<typeof tokenFolder>> = {
  'tokenizer.json alone': [],
  added_tokens_decoder: [decoder({ 260: { content: '<case>' }, 261: special('</case>') })],
  'flags in added_tokens_decoder': [
    decoder({
      259: { ...special('<|im_end|>'), lstrip: true, rstrip: true },
      260: { content: '<case>', single_word: true },
    }),
  ],
  'a known text under another id': [decoder({ 270: { content: 'th' }, 271: special('<|im_end|>') })],
  'added_tokens.json': [{ 'added_tokens.json': { '</case>': 261, '<case>': 260, '<x>': IM_END } }],
  'tokens with roles': [
    configured({ pad_token: '<pad>', bos_token: '<x>', sep_token: '<case>', chat_template: NAMING }),
  ],
  'further roles': [
    configured({ image_token: '<x>', extra_special_tokens: { sep2_token: '<case>' }, chat_template: NAMING }),
  ],
  additional_special_tokens: [
    configured({ additional_special_tokens: ['</case>', '<case>'], extra_special_tokens: {} }),
  ],
  extra_special_tokens: [configured({ extra_special_tokens: ['<x>'], additional_special_tokens: ['<case>'] })],
  'special_tokens_map.json': [
    {
      ...configured({ pad_token: '<x>', chat_template: NAMING }),
      'special_tokens_map.json': {
        pad_token: { content: '<pad>', lstrip: true },
        additional_special_tokens: ['<case>'],
      },
    },
  ],
  'older files beside added_tokens_decoder': [
    {
      ...configured({ added_tokens_decoder: {}, chat_template: NAMING }),
      'special_tokens_map.json': { pad_token: '<pad>' },
      'added_tokens.json': { '<case>': 260 },
    },
  ],
  'padding and truncation': [
    {
      ...configured({ chat_template: NAMING }),
      'tokenizer.json': {
        ...chatTokenizer(),
        padding: {
          strategy: { Fixed: 90 },
          direction: 'Left',
          pad_id: IM_END,
          pad_type_id: 0,
          pad_token: '<|im_end|>',
        },
        truncation: { direction: 'Right', max_length: 4, strategy: 'LongestFirst', stride: 0 },
      },
    },
  ],
  'add_bos_token and add_eos_token': [
    configured({ bos_token: '<|im_start|>', add_bos_token: true, add_eos_token: true }),
  ],
  'a post_processor against add_bos_token': [
    llama({ tokenizer_class: 'PreTrainedTokenizerFast', add_bos_token: false }),
  ],
  LlamaTokenizer: [llama({})],
  legacy: [llama({ legacy: true })],
  'LlamaTokenizer without a prefix space': [llama({ add_prefix_space: false })],
  'LlamaTokenizer for Mistral': [llama({ legacy: false }), MISTRAL],
  add_prefix_space: [
    configured({ tokenizer_class: 'GPT2Tokenizer', add_prefix_space: true, bos_token: null, unk_token: null }),
  ],
  'add_prefix_space without a class': [configured({ add_prefix_space: true })],
  fix_mistral_regex: [
    { 'tokenizer.json': largeTokenizer(), ...configured({ fix_mistral_regex: true }) },
    MISTRAL,
    100_300,
  ],
  'an ordinary token in config.json': [{}, { bos_token_id: 116, pad_token_id: 104 }],
  'chat_template.jinja': [{ 'chat_template.jinja': marked('file') }],
  'templates with names': [
    configured({
      chat_template: [
        { name: 'tool_use', template: WITH_TOOLS },
        { name: 'rag', template: marked('rag') },
        { name: 'default', template: marked('default') },
      ],
    }),
  ],
  additional_chat_templates: [
    { 'chat_template.jinja': marked('file'), 'additional_chat_templates/tool_use.jinja': WITH_TOOLS },
  ],
  'chat_template.json': [{ ...untemplated, 'chat_template.json': { chat_template: marked('processor') } }],
  "the tokenizer's template before the processor's": [{ 'chat_template.json': { chat_template: marked('processor') } }],
  'processor_config.json': [
    {
      ...untemplated,
      'processor_config.json': { chat_template: marked('config') },
      'chat_template.json': { chat_template: marked('processor') },
    },
  ],
  'a template for parts': [{ ...untemplated, 'chat_template.json': { chat_template: PARTS } }],
  'generation_config.json': [{ 'generation_config.json': SAMPLING }, { top_k: 3, typical_p: 0.5 }],
  'sampling in config.json': [{ 'generation_config.json': null }, { do_sample: true, temperature: 0.7, top_k: 3 }],
}

const adapters: Record<string, Edits> = {
  'a renamed token': { 'tokenizer.json': chatTokenizer('<case>'), ...configured({ chat_template: marked('own') }) },
  'declared tokens': {
    'tokenizer.json': chatTokenizer(),
    ...decoder({ 260: { content: '<x>' } }),
    'chat_template.jinja': NAMING,
  },
}

function readBy({ tokenizer, chat, begins, generation = {} }: ModelTokens): object {
  const chats = [chat(messages), chat(messages, { tools })]
  const tokens = [...texts, ...chats].map(text => [...begins, ...tokenizer.encode(text)])
  return { tokens, chats, generation: withPlainNumbers(generation) }
}

withPython(
  'folders give the tokens, chats and generation settings of transformers, before and after export',
  async t => {
    const cases: { name: string; folder: string; ours: object[] }[] = []
    for (const [name, init] of Object.entries(bases)) {
      const folder = await tokenFolder(...init)
      // A run holds its base as this file, and exports from it.
      const [gguf, out] = [join(folderWith({}), 'base.gguf'), folderWith({})]
      await folderToGguf(folder, gguf, new AbortController().signal)
      await murmurInProcess('export', gguf, '--huggingface', out).ended
      const ours = [await describeModelFolder(folder), await describeGguf(gguf), await describeModelFolder(out)].map(
        readBy,
      )
      cases.push({ name, folder, ours }, { name: `${name}, exported`, folder: out, ours })
    }
    const base = await describeModelFolder(await tokenFolder())
    for (const [name, edits] of Object.entries(adapters)) {
      const folder = await edit(folderWith({}), edits)
      cases.push({ name, folder, ours: [readBy(await folderTokens(folder, { vocab_size: base.vocabulary }, base))] })
    }
    const folders = cases.map(({ folder }) => folder)
    const theirs = await runPython<object[]>('read_folders.py', { folders, probes: { texts, messages, tools } })
    const differing = cases.flatMap(({ name, ours }, i) =>
      ours.some(each => !isDeepStrictEqual(each, theirs[i])) ? { name, ours, theirs: theirs[i] } : [],
    )
    for (const each of differing) t.log(JSON.stringify(each))
    t.deepEqual(
      differing.map(({ name }) => name),
      [],
    )
  },
)
