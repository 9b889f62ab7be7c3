import { formatOfModel } from '../../compute/data/chat/text-format.ts'
import type { FrozenModel, FrozenModels } from '../../compute/models/frozen-model.ts'
import { storedBase } from '../../pretrained/gguf/locate-tensors.ts'
import { openGguf } from '../../pretrained/gguf/open-gguf.ts'
import { frozenModels } from '../specification/frozen-models.ts'
import type { ModelFile } from '../specification/model-file-settings.ts'

/**
 * Opens the models that a run names and does not train. A teacher is loaded into memory that threads share; the trainer
 * reads the base.
 * @param pathOf returns where this machine has a file, checked by its hash
 * @throws MurmurError see `openGguf`; whatever `pathOf` throws
 */
export async function openFrozenModels(
  specification: Parameters<typeof frozenModels>[0],
  pathOf: (file: ModelFile) => Promise<string>,
): Promise<FrozenModels> {
  const opened: FrozenModels = {}
  for (const { key, file } of frozenModels(specification)) {
    const path = await pathOf(file)
    if (key === 'base') opened.base = await storedBase(path)
    else opened.teacher = await openTeacher(path)
  }
  return opened
}

async function openTeacher(path: string): Promise<FrozenModel> {
  const { settings, model, memory, ...text } = await openGguf(path)
  return { settings, vocabulary: model.vocabulary, memory, format: formatOfModel(text) }
}
