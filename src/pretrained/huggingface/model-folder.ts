import { basename, resolve } from 'node:path'
import { snapshotName } from '../hub/hub-cache.ts'
import { invalidModel } from '../invalid-model.ts'
import type { DescribedModel } from '../load-model.ts'
import { requireSupportedConfig } from './supported-config.ts'
import { folderTokens } from './folder-tokens.ts'
import { readJson, readText } from './read-json.ts'
import { openWeights } from './weights.ts'

const CONFIG = 'config.json'

/** Whether a folder holds a model as transformers does, and no run. */
export async function isModelFolder(path: string): Promise<boolean> {
  return (await readText(path, CONFIG)) !== undefined
}

/**
 * What a folder says of its model that `save_pretrained` of Hugging Face's transformers writes.
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`, `STORAGE_FAILED`
 */
export async function describeModelFolder(path: string): Promise<DescribedModel> {
  const config = await readJson(path, CONFIG)
  requireSupportedConfig(path, config)
  const weights = await openWeights(path)
  if (!weights.model) throw invalidModel(path, 'expected the tensors of a GPT-2 or Llama, found others')
  const { settings, vocabulary } = weights.model
  return {
    name: snapshotName(resolve(path)) ?? basename(resolve(path)),
    path,
    ...(await folderTokens(path, config)),
    settings,
    vocabulary,
    read: (layout, into, whole) => weights.read(layout, into, whole),
  }
}
