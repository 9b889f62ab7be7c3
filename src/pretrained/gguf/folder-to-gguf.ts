import { describeModelFolder } from '../huggingface/model-folder.ts'
import { loadModel } from '../load-model.ts'
import { planLosslessGguf } from './plan-gguf.ts'
import { writeGguf } from './write-gguf.ts'

/**
 * Writes a Hugging Face model folder as one file that peers can hand on, without loss. Runs pin the file's hash, so the same model must give
 * the same bytes on every machine and in every later version.
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`, `STORAGE_FAILED`; `USAGE` if it needs more memory than is free; the signal's reason
 */
export async function folderToGguf(folder: string, path: string, signal: AbortSignal): Promise<void> {
  const model = await loadModel(await describeModelFolder(folder))
  await writeGguf(path, planLosslessGguf(model), signal)
}
