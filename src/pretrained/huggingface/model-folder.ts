import { basename, resolve } from 'node:path'
import * as z from 'zod'
import { invalidModel } from '../invalid-model.ts'
import type { DescribedModel } from '../load-model.ts'
import { readFields } from '../read-fields.ts'
import { folderTokens } from './folder-tokens.ts'
import { readJson, readText } from './read-json.ts'
import { openWeights } from './weights.ts'

const CONFIG = 'config.json'

/** Whether a folder holds a model as transformers does, and no run. */
export async function isModelFolder(path: string): Promise<boolean> {
  return (await readText(path, CONFIG)) !== undefined
}

/** Of transformers, which the kinds gpt and llama compute. */
const ARCHITECTURES = ['GPT2LMHeadModel', 'LlamaForCausalLM']

const configSchema = z.object({ architectures: z.tuple([z.enum(ARCHITECTURES)], z.unknown()) })

/**
 * What a folder says of its model that `save_pretrained` of Hugging Face's transformers writes.
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`, `STORAGE_FAILED`
 */
export async function describeModelFolder(path: string): Promise<DescribedModel> {
  const config = await readJson(path, CONFIG)
  readFields(configSchema, { path, prefix: `${CONFIG}: `, values: config })
  const weights = await openWeights(path)
  if (!weights.model) throw invalidModel(path, 'expected the tensors of a GPT-2 or Llama, found others')
  const { settings, vocabulary } = weights.model
  return {
    name: basename(resolve(path)),
    path,
    ...(await folderTokens(path, config)),
    settings,
    vocabulary,
    read: (layout, into, whole) => weights.read(layout, into, whole),
  }
}
