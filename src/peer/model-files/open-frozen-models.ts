import { formatOfModel } from '../../compute/data/text-format.ts'
import type { FrozenModels } from '../../compute/models/frozen-model.ts'
import { openGguf } from '../../pretrained/gguf/open-gguf.ts'
import { frozenModels } from '../specification/frozen-models.ts'
import type { ModelFile } from '../specification/model-file-settings.ts'

/**
 * Opens the models that a run names and does not train, in memory that threads share.
 * @param pathOf where this machine keeps a file, checked by its hash
 * @throws MurmurError see `openGguf`; whatever `pathOf` throws
 */
export async function openFrozenModels(
  specification: Parameters<typeof frozenModels>[0],
  pathOf: (file: ModelFile) => Promise<string>,
): Promise<FrozenModels> {
  const opened: FrozenModels = {}
  for (const { key, file } of frozenModels(specification)) {
    const { settings, model, memory, ...text } = await openGguf(await pathOf(file))
    opened[key] = { settings, vocabulary: model.vocabulary, memory, format: formatOfModel(text) }
  }
  return opened
}
