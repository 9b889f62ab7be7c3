import { basename, dirname } from 'node:path'
import { collectGarbage } from '../../core/machine/collect-garbage.ts'
import { ggufExpertMetadata } from '../expert-mark.ts'
import { describeModelFolder, type FolderReader } from '../huggingface/model-folder.ts'
import { writeFiles } from '../huggingface/write-files.ts'
import { streamModel } from '../streamed-model.ts'
import { packFolder } from '../transformers/packed-folder.ts'
import { planStreamedGguf } from './plan-gguf.ts'
import { exactTokenMetadata } from './token-metadata.ts'
import { writeGguf } from './write-gguf.ts'

/**
 * Writes a Hugging Face model folder as one file that peers can hand on, without loss. Runs pin the file's hash, so the same model must give
 * the same bytes on every machine, and every later version must be able to give them again.
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`, `STORAGE_FAILED`; the signal's reason
 */
export async function folderToGguf(
  folder: string,
  path: string,
  signal: AbortSignal,
  reader?: FolderReader,
): Promise<void> {
  await convert(folder, path, signal, reader)
  collectGarbage() // or the buffer would count against the memory of the training that follows
}

/** Converts the folder with only one tensor in memory at a time. */
async function convert(folder: string, path: string, signal: AbortSignal, reader?: FolderReader): Promise<void> {
  const described = await describeModelFolder(folder, signal, reader)
  const model = await streamModel(described)
  if (!described.outlined) return await writeGguf(path, await planStreamedGguf(model, signal), signal)
  const metadata = { ...exactTokenMetadata(described, described.vocabulary), ...ggufExpertMetadata(described) }
  await writeFiles(dirname(path), { [basename(path)]: packFolder(described, metadata) }, signal)
}
