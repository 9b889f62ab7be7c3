import { basename } from 'node:path'
import type { LanguageModel } from '../language-model.ts'
import { type DescribedModel, loadModel } from '../load-model.ts'
import { type ModelMarks, marksIn } from '../model-marks.ts'
import { describeGgufSource, readStored } from './describe-gguf.ts'
import { inFiles, withGgufFile } from './gguf-file.ts'
import { type GgufHeader, readGgufHeader } from './gguf-header.ts'
import { readGgufTensors } from './gguf-weights.ts'
import { unsplitPath } from './split-gguf.ts'

/**
 * Opens a GGUF file, the format of llama.cpp.
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`, `STORAGE_FAILED`; `USAGE` if it needs more memory than is free
 */
export async function openGguf(path: string): Promise<LanguageModel & { path: string }> {
  return await loadModel(await describeGguf(path))
}

/**
 * Describes the model in a GGUF file, without reading its weights.
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`, `STORAGE_FAILED`
 */
export async function describeGguf(path: string): Promise<DescribedModel> {
  const described = await describeGgufSource({
    name: basename(unsplitPath(path), '.gguf'),
    path,
    use: task => withGgufFile(path, task),
  })
  if (!described.outlined) return described
  const { outline, model } = described.outlined
  return { ...described, outlined: { outline, model: { ...model, tensors: await inFiles(path, model.tensors) } } }
}

/**
 * Reads the parameters of a GGUF file into the memory of a model with the same layout.
 * @throws MurmurError `CHECKPOINT_INVALID`, `STORAGE_FAILED`
 */
export async function readGgufParameters(path: string, { layout, parameters }: LanguageModel['memory']): Promise<void> {
  await withGgufFile(path, async file => {
    const { tensors, stored } = await readStored(file, path)
    await readGgufTensors({ file, path, tensors, stored }, layout, parameters)
  })
}

/** Reads whether a GGUF file holds a site's expert. @throws MurmurError see `ggufMetadata` */
export const marksOfGguf = async (path: string): Promise<ModelMarks> => marksIn(await ggufMetadata(path))

/** Reads the metadata of a GGUF file. @throws MurmurError `CHECKPOINT_INVALID`, `STORAGE_FAILED` */
export async function ggufMetadata(path: string): Promise<GgufHeader['metadata']> {
  return await withGgufFile(path, async file => (await readGgufHeader(file, path)).metadata)
}
