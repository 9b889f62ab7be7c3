import type { OpenGeneratorInit } from '../../compute/decoder/open-generator.ts'
import { AdaptedGenerator } from '../../compute/generate/adapted-generator.ts'
import { generatorOf } from '../../pretrained/open-model.ts'
import { openAdapters } from '../../run/adapters/open-adapters.ts'
import { streamLanguageModel } from '../../run/model/open-language-model.ts'
import { type ServedModel, servedModel } from '../../serve/served-model.ts'
import type { TaskContext } from '../context.ts'
import { audienceOf, type WriterOptions } from '../options.ts'
import { showFetching } from '../show-progress.ts'
import { fetchShards, modelPath } from './fetch-models.ts'

/**
 * Opens a base model and the LoRA adapters that share its weights, until `resources` are disposed of.
 * @param paths the run directories or PEFT folders of the adapters
 * @returns the model's file, and the models to serve: the base as it is, and with each adapter
 * @throws MurmurError see `streamLanguageModel`, `openAdapters` and `generatorOf`
 */
export async function openAdapted(
  { output, signal, clock }: TaskContext,
  path: string,
  paths: readonly string[],
  options: WriterOptions & Pick<OpenGeneratorInit, 'context' | 'sequences'>,
  resources: AsyncDisposableStack,
): Promise<{ file: string; model: ServedModel; adapted: readonly ServedModel[] }> {
  const onNotice = ({ message }: { message: string }) => output.warn(message)
  const opened = await streamLanguageModel(
    path,
    { ...options, audience: audienceOf(options), fetchShards },
    onNotice,
    signal,
  )
  const places: string[] = []
  for (const each of paths) places.push(await modelPath({ output, signal, clock }, each))
  // With --share, other peers can ask only the base.
  const runs = await openAdapters(places, opened, onNotice, signal, { ...options, audience: 'home' })
  const adapters = new Map(Array.from(runs, ([name, { changes }]) => [name, changes]))
  const { backend, threads, strict, weights, context, sequences } = options
  const init = { backend, threads, strict, weights, context, sequences, adapters, signal, onNotice }
  const generator = await showFetching({ output, signal, clock }, shown => generatorOf(opened, { ...init, ...shown }))
  resources.defer(() => generator.close())
  const model = servedModel(opened, generator)
  const adapted = Array.from(runs, ([name, { tokenizer, chat, begins, ends }]) => {
    return { ...model, name, tokenizer, chat, begins, ends, generator: new AdaptedGenerator(generator, name) }
  })
  return { file: opened.path, model, adapted }
}
