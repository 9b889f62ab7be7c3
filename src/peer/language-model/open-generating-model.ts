import { openGenerator } from '../../compute/decoder/open-generator.ts'
import { type GeneratingModel, type OpenPretrainedInit, openPretrained } from '../../pretrained/open-model.ts'
import { type LanguageModelPlaces, openLanguageModel } from './open-language-model.ts'

/**
 * Opens any language model on this machine with a generator: pretrained, or trained in a run.
 * @throws MurmurError see `openPretrained`, `openLanguageModel` and `openGenerator`
 */
export async function openGeneratingModel(
  path: string,
  places: LanguageModelPlaces,
  init: OpenPretrainedInit & { onNotice(notice: { message: string }): void },
): Promise<GeneratingModel> {
  const pretrained = await openPretrained(path, init)
  if (pretrained) return pretrained
  const opened = await openLanguageModel(path, places, init.onNotice, init.signal)
  return { opened, generator: await openGenerator(opened, init) }
}
