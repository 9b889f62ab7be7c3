import { mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { byteLevelJson, type TokenizerJson } from '../../src/compute/data/tokenizers/tokenizer-json.ts'
import { createModel } from '../../src/compute/models/registry.ts'
import { layoutParameters } from '../../src/core/model/layout.ts'
import { writeHuggingFace } from '../../src/pretrained/huggingface/write-folder.ts'
import { folderWith } from './data-files.ts'
import { randomLanguageModel } from './random-language-model.ts'

/** Contents by path. An object is written as JSON, and `null` removes the file. */
export type Edits = Readonly<Record<string, string | object | null>>

export const CHATML =
  "{% for m in messages %}<|im_start|>{{ m['role'] }}\n{{ m['content'] }}<|im_end|>{% endfor %}{% if add_generation_prompt %}<|im_start|>assistant\n{% endif %}"

export const [IM_START, IM_END, FIRST_FREE] = [258, 259, 260]

/** Bytes, two merges and ChatML's two tokens. */
export function chatTokenizer(first = '<|im_start|>'): TokenizerJson {
  const bytes = Array.from({ length: 256 }, (_, byte) => Uint8Array.of(byte))
  const pieces = [...bytes, Buffer.from('th'), Buffer.from('eT')]
  return byteLevelJson({ pieces, special: [first, '<|im_end|>'], words: true })
}

/** A tokenizer_config.json for it, with further keys. */
export const configured = (keys: object = {}): Edits => ({
  'tokenizer_config.json': { eos_token: '<|im_end|>', chat_template: CHATML, ...keys },
})

export async function edit(folder: string, edits: Edits): Promise<string> {
  for (const [name, content] of Object.entries(edits)) {
    const path = join(folder, name)
    await mkdir(dirname(path), { recursive: true })
    if (content === null) await rm(path, { force: true })
    else await writeFile(path, typeof content === 'string' ? content : JSON.stringify(content))
  }
  return folder
}

/** A random chat model of one block, whose embedding has spare rows. @param config further keys of its config.json */
export async function tokenFolder(edits: Edits = {}, config: object = {}, rows = 300): Promise<string> {
  const folder = folderWith({})
  const sizes = { layers: 1, width: 8, heads: 2, keyValueHeads: 2, inner: 8, context: 256, tied: true }
  const model = createModel.settings.parse({ kind: 'llama', ...sizes })
  const { model: made, memory } = await randomLanguageModel(model, rows)
  const state = { tensors: layoutParameters(made.parameters).tensors, parameters: memory.parameters }
  const tokenizer = Buffer.from(JSON.stringify(chatTokenizer()))
  await writeHuggingFace(folder, { model, state, tokenizer })
  const written = JSON.parse(await readFile(join(folder, 'config.json'), 'utf8'))
  return await edit(folder, { 'config.json': { ...written, ...config }, ...configured(), ...edits })
}
