import { usage } from '../core/errors.ts'
import { isGguf } from './gguf/is-gguf.ts'
import { describeGguf } from './gguf/open-gguf.ts'
import { describeModelFolder, modelFolderOf } from './huggingface/model-folder.ts'
import type { LanguageModel } from './language-model.ts'
import { type DescribedModel, loadModel } from './load-model.ts'
import { familyFolder } from './variants/family-file.ts'

/**
 * Opens a model that murmur did not write as a checkpoint: a GGUF file, or a folder of Hugging Face's transformers,
 * which may also be named by its weights file. Returns undefined for any other path.
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`, `STORAGE_FAILED`; `USAGE` if it needs more memory than
 * is free, or for a folder of pruned variants
 */
export async function openForeignModel(path: string): Promise<(LanguageModel & { path: string }) | undefined> {
  const described = await describeForeignModel(path)
  return described && (await loadModel(described))
}

/** Describes the model that `openForeignModel` would open, without reading its parameters. */
export async function describeForeignModel(path: string): Promise<DescribedModel | undefined> {
  if (await isGguf(path)) return await describeGguf(path)
  const family = await familyFolder(path)
  if (family !== undefined)
    throw usage(`This folder holds several variants of a model: name one of the .gguf files in ${family}`)
  const folder = await modelFolderOf(path)
  return folder === undefined ? undefined : await describeModelFolder(folder)
}
