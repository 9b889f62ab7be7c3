import type { SitePrompt } from '../../compute/data/examples/site-prompt.ts'
import { type Adapter, isSoftPrompt } from '../../compute/models/adapter-kinds.ts'
import type { SoftPrompt } from '../../compute/models/soft-prompt.ts'
import { narrowest } from '../../core/model/audience.ts'
import { describeForeignModel } from '../../pretrained/foreign-model.ts'
import { describeGguf } from '../../pretrained/gguf/open-gguf.ts'
import { type PeftFolder, peftBase, peftTokens, readPeft } from '../../pretrained/huggingface/read-peft.ts'
import { invalidModel } from '../../pretrained/invalid-model.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'
import { locateModel } from '../../pretrained/locate-model.ts'
import type { FetchInit } from '../../pretrained/model-progress.ts'
import { type AnyModel, loadWhole, type StreamedModel, streamModel } from '../../pretrained/streamed-model.ts'
import { holdsExpert, type OpenedCheckpoint } from '../checkpoint/open-checkpoint.ts'
import { sharingOf } from '../checkpoint/sharing.ts'
import { cachedModelPath } from '../model-files/cached-model-path.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { changesIn } from './open-adapter.ts'
import { storedSitePrompt } from './stored-system-message.ts'
import { trainedChat } from './trained-chat.ts'

/**
 * Opens the base of a checkpoint together with its adapter. No weights of the base are read yet.
 * @throws MurmurError `MODEL_MISSING` without the base on this machine; see `describeGguf`
 */
export async function streamAdapted(opened: OpenedCheckpoint): Promise<StreamedModel> {
  const base = await streamBase(opened.specification, await storedSitePrompt(opened))
  const siteExpert = base.siteExpert ?? holdsExpert(opened)
  const sharedWith = narrowest(base.sharedWith, await sharingOf(opened))
  return withAdapter({ ...base, path: opened.path, siteExpert, sharedWith }, changesIn(opened, base.model))
}

/** Loads a checkpoint's base and adapter into memory as float32: LoRA is merged, and a soft prompt stays beside it. */
export async function adaptedModel(opened: OpenedCheckpoint): Promise<LanguageModel> {
  return await loadWhole(await streamAdapted(opened))
}

/**
 * Opens a PEFT adapter on the base that it names, which is downloaded if need be.
 * @throws MurmurError see `peftBase`, `locateModel`, `readPeft`
 */
export async function streamPeft(peft: PeftFolder, init: FetchInit): Promise<StreamedModel> {
  const { path } = await locateModel(peftBase(peft), init)
  const described = await describeForeignModel(path)
  if (!described) throw invalidModel(peft.path, `its base ${path} is neither a GGUF file nor a folder with config.json`)
  const base = await streamModel(described)
  const adapter = await readPeft(peft, base)
  const sharedWith = narrowest(base.sharedWith, peft.sharedWith)
  const own = { name: peft.name, path: peft.path, siteExpert: base.siteExpert ?? peft.siteExpert, sharedWith }
  return withAdapter({ ...base, ...(await peftTokens(peft, base)), ...own }, adapter)
}

/** Opens a run's base, with the name and the chat template of the run. */
export async function streamBase(specification: RunSpecification, site?: SitePrompt): Promise<StreamedModel> {
  const base = await streamModel(await describeGguf(await cachedModelPath(specification.base!)))
  return { ...base, chat: trainedChat(base, specification, site), name: specification.name }
}

const withAdapter = (base: StreamedModel, adapter: Adapter): StreamedModel =>
  isSoftPrompt(adapter) ? promptedModel(base, adapter) : { ...base, lora: adapter }

/** Returns the base with a soft prompt, whose virtual tokens take up some of its context. */
export function promptedModel<Base extends AnyModel>(base: Base, softPrompt: SoftPrompt): Base {
  return { ...base, softPrompt, model: { ...base.model, context: base.model.context - softPrompt.virtualTokens } }
}
