import { collectGarbage } from '../../core/collect-garbage.ts'
import { layoutParameters } from '../../core/layout.ts'
import { sharedFloats } from '../../core/parameters.ts'
import { requireFreeMemory } from '../../core/require-free-memory.ts'
import { describeModelFolder } from '../huggingface/model-folder.ts'
import { createDescribed } from '../load-model.ts'
import { planStreamedGguf } from './plan-gguf.ts'
import { writeGguf } from './write-gguf.ts'

/**
 * Writes a Hugging Face model folder as one file that peers can hand on, without loss. Runs pin the file's hash, so the same model must give
 * the same bytes on every machine and in every later version.
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`, `STORAGE_FAILED`; `USAGE` if a tensor needs more memory than is free; the signal's reason
 */
export async function folderToGguf(folder: string, path: string, signal: AbortSignal): Promise<void> {
  await convert(folder, path, signal)
  collectGarbage() // else the buffer would count against the training that follows
}

/** Holds one tensor at a time. */
async function convert(folder: string, path: string, signal: AbortSignal): Promise<void> {
  const described = await describeModelFolder(folder)
  const created = await createDescribed(described)
  const whole = layoutParameters(created.model.parameters)
  const largest = Math.max(...whole.tensors.map(({ length }) => length))
  requireFreeMemory(folder, largest * Float32Array.BYTES_PER_ELEMENT)
  const parameters = sharedFloats(largest)
  const loaders = whole.tensors.map(tensor => async () => {
    signal.throwIfAborted()
    const layout = layoutParameters([tensor])
    await described.read(layout, parameters, whole)
    return { layout, parameters }
  })
  await writeGguf(path, await planStreamedGguf({ ...described, ...created }, loaders), signal)
}
