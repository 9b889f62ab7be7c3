import { addChanges } from '../../compute/models/adapter-changes.ts'
import { openGguf } from '../../pretrained/gguf/open-gguf.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'
import type { OpenedCheckpoint } from '../checkpoint/open-checkpoint.ts'
import { keptModel } from '../model-files/kept-model.ts'
import { changesIn } from './open-adapter.ts'
import { trainedChat } from './trained-chat.ts'

/**
 * The base of an adapter with what the adapter adds to it: a model like any other.
 * @throws MurmurError `MODEL_MISSING` without the base on this machine; see `openGguf`
 */
export async function adaptedModel(opened: OpenedCheckpoint): Promise<LanguageModel> {
  const { name, base: file } = opened.specification
  const base = await openGguf(await keptModel(file!))
  addChanges(base.memory, changesIn(opened, base.model))
  return { ...base, chat: trainedChat(base.chat, opened.specification), name }
}
