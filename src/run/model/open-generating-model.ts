import { requireDivisible } from '../../pretrained/blocks/divisible-model.ts'
import { type GeneratingModel, type GeneratorInit, generatorOf } from '../../pretrained/open-model.ts'
import { promptWarning } from '../adapters/trained-chat.ts'
import { type LanguageModelPlaces, streamLanguageModel } from './open-language-model.ts'

/**
 * Opens any language model on this machine with a generator: pretrained, or trained in a run.
 * @throws MurmurError see `streamLanguageModel`, `requireDivisible` and `generatorOf`
 */
export async function openGeneratingModel(
  path: string,
  places: LanguageModelPlaces,
  init: GeneratorInit & { onNotice(notice: { message: string }): void },
): Promise<GeneratingModel> {
  if (init.offload) await requireDivisible(path)
  const opened = await streamLanguageModel(path, places, init.onNotice, init.signal, init)
  const differs = promptWarning('The chat template', opened.chat)
  if (differs) init.onNotice(differs)
  return { opened, generator: await generatorOf(opened, init) }
}
