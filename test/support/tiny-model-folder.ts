import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import { tokenTexts } from '../../src/compute/data/tokenizers/tokenizer-json.ts'
import { tensorOf } from '../../src/compute/models/model-memory.ts'
import { createModel } from '../../src/compute/models/registry.ts'
import { writeHuggingFace } from '../../src/pretrained/huggingface/write-folder.ts'
import { randomLanguageModel } from './random-language-model.ts'
import { metaspaceTokenizerJson } from './tiny-tokenizer.ts'

const SPECIAL = ['<s>', '</s>', '<pad>', '<stop>']
const first = tokenTexts(metaspaceTokenizerJson()).length

export const specialIds = { bos: first, eos: first + 1, pad: first + 2, unk: 0 }
/** Ends a turn, and only generation_config.json says so. */
export const STOP = first + 3
export const TEMPLATE =
  "{{ bos_token }}{% for message in messages %}{{ message['role'] + ' ' + message['content'] + '<stop>' }}{% endfor %}{% if add_generation_prompt %}assistant{% endif %}"

/** SentencePiece as newer Llama folders have it: a space goes before the text, but not behind special tokens. */
export function sentencePieceJson(): object {
  const flags = { single_word: false, lstrip: false, rstrip: false, normalized: false, special: true }
  const single = [{ SpecialToken: { id: '<s>', type_id: 0 } }, { Sequence: { id: 'A', type_id: 0 } }]
  return {
    ...metaspaceTokenizerJson(),
    added_tokens: SPECIAL.map((content, i) => ({ id: first + i, content, ...flags })),
    pre_tokenizer: { type: 'Metaspace', replacement: '▁', prepend_scheme: 'first', split: false },
    post_processor: {
      type: 'TemplateProcessing',
      single,
      pair: [...single, { Sequence: { id: 'B', type_id: 1 } }],
      special_tokens: { '<s>': { id: '<s>', ids: [first], tokens: ['<s>'] } },
    },
  }
}

interface FolderInit {
  tokenizer?: object
  layers?: number
  /** Pruning needs two. */
  keyValueHeads?: number
  /** `<stop>` and `<pad>` share a row of the head, like tokens that pretraining never saw. */
  isStopUnlearned?: boolean
  /** Multiplies the head, so that a fine-tune, which leaves it frozen, can become confident. */
  headScale?: number
  /** Applied to each weight. */
  round?(value: number): number
}

/** A Hugging Face folder of a random Llama chat model, removed after the test. */
export async function tinyModelFolder(
  t: ExecutionContext,
  {
    tokenizer = sentencePieceJson(),
    round = Math.fround,
    isStopUnlearned,
    layers = 2,
    keyValueHeads = 1,
    headScale = 1,
  }: FolderInit = {},
): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'murmur-model-'))
  t.teardown(() => rm(path, { recursive: true }))
  const sizes = { layers, width: 64, heads: 2, keyValueHeads, inner: 96, context: 128 }
  const model = createModel.settings.parse({ kind: 'llama', ...sizes, rotaryBase: 10_000, epsilon: 1e-5, tied: false })
  const { memory } = await randomLanguageModel(model, STOP + 1)
  if (isStopUnlearned) tensorOf(memory, 'lm_head.weight').copyWithin(STOP * sizes.width, specialIds.pad * sizes.width)
  const head = tensorOf(memory, 'lm_head.weight')
  head.set(head.map(value => headScale * value))
  const state = { tensors: memory.layout.tensors, parameters: memory.parameters.map(round) }
  await writeHuggingFace(path, { model, state, tokenizer: Buffer.from(JSON.stringify(tokenizer)) })
  const files = {
    'tokenizer_config.json': { bos_token: '<s>', eos_token: '</s>', chat_template: TEMPLATE },
    'special_tokens_map.json': { pad_token: { content: '<pad>' }, unk_token: '<unk>' },
    'generation_config.json': { eos_token_id: [specialIds.eos, STOP] },
  }
  for (const [name, value] of Object.entries(files)) await writeFile(join(path, name), JSON.stringify(value))
  return path
}
