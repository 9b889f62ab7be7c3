import { collectGarbage } from '../../core/collect-garbage.ts'
import { describeModelFolder } from '../huggingface/model-folder.ts'
import { streamModel } from '../streamed-model.ts'
import { planStreamedGguf } from './plan-gguf.ts'
import { writeGguf } from './write-gguf.ts'

/**
 * Writes a Hugging Face model folder as one file that peers can hand on, without loss. Runs pin the file's hash, so the same model must give
 * the same bytes on every machine and in every later version.
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`, `STORAGE_FAILED`; the signal's reason
 */
export async function folderToGguf(folder: string, path: string, signal: AbortSignal): Promise<void> {
  await convert(folder, path, signal)
  collectGarbage() // else the buffer would count against the training that follows
}

/** Holds one tensor at a time. */
async function convert(folder: string, path: string, signal: AbortSignal): Promise<void> {
  const described = await describeModelFolder(folder)
  await writeGguf(path, await planStreamedGguf(await streamModel(described), signal), signal)
}
