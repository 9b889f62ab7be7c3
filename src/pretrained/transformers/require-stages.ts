import { outlinedModel } from '../../compute/models/outline.ts'
import { baseStages } from '../../compute/models/stages.ts'
import { storedBlocks, streamWidth } from '../../compute/models/stored-blocks.ts'
import { PythonWorker } from '../../compute/pytorch/python-worker.ts'
import { MurmurError } from '../../core/errors.ts'
import type { Division } from '../../core/model/shard-layout.ts'
import { transformersFolder } from '../huggingface/model-folder.ts'
import { readTaggedConfig } from '../huggingface/read-json.ts'
import type { FetchInit } from '../model-progress.ts'
import { outlineConfig } from './outline-config.ts'

/**
 * Ensures that a model folder can be cut into stages. No weights are read, so a refusal comes before the folder is converted.
 * @throws MurmurError `USAGE` that names the architecture and the reason; see `outlineConfig` and `baseStages`
 */
export async function requireStages(
  folder: string,
  { count, blocks }: Division,
  { signal, onProgress }: FetchInit,
): Promise<void> {
  const outline = await outlineConfig(folder, await readTaggedConfig(folder), signal)
  if (!outline) return
  const model = await transformersFolder(folder)
  const [, ...later] = baseStages(outlinedModel(outline, model), count, blocks)
  const starts = later.map(([first]) => Number(first!.name.replace('blocks-', '')))
  onProgress?.({ task: `checking that ${model.config.model_type} can be split into stages` })
  await using worker = await PythonWorker.start(signal)
  const { width } = await worker.request<{ width: number }>('trace', { config: model.config, starts }, { signal })
  const reason = [
    width !== streamWidth(outline, model) && `${width} values pass between its blocks, which is not its hidden size`,
    storedBlocks(outline, model).blocks.some(names => names.length === 0) && 'its files do not number all its blocks',
  ].find(Boolean)
  if (reason) {
    const message = `The architecture ${model.config.model_type} cannot be split into stages, because ${reason}. Leave out \`stages\`, or choose another base`
    throw new MurmurError({ code: 'USAGE', message })
  }
}
