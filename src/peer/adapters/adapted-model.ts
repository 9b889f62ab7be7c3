import { addChanges, isSoftPrompt } from '../../compute/models/adapter-changes.ts'
import type { SoftPrompt } from '../../compute/models/soft-prompt.ts'
import { openGguf } from '../../pretrained/gguf/open-gguf.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'
import type { OpenedCheckpoint } from '../checkpoint/open-checkpoint.ts'
import { keptModel } from '../model-files/kept-model.ts'
import { changesIn } from './open-adapter.ts'
import { trainedChat } from './trained-chat.ts'

/**
 * The base of an adapter with what the adapter adds to it: LoRA is merged, and a soft prompt stays beside it.
 * @throws MurmurError `MODEL_MISSING` without the base on this machine; see `openGguf`
 */
export async function adaptedModel(opened: OpenedCheckpoint): Promise<LanguageModel> {
  const { name, base: file } = opened.specification
  const base = await openGguf(await keptModel(file!))
  const tuned = { ...base, chat: trainedChat(base.chat, opened.specification), name }
  const adapter = changesIn(opened, base.model)
  if (isSoftPrompt(adapter)) return promptedModel(tuned, adapter)
  addChanges(base.memory, adapter)
  return tuned
}

export function promptedModel(base: LanguageModel, softPrompt: SoftPrompt): LanguageModel {
  return { ...base, softPrompt, model: { ...base.model, context: base.model.context - softPrompt.virtualTokens } }
}
