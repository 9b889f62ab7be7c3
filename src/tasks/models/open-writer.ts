import type { OpenGeneratorInit } from '../../compute/decoder/open-generator.ts'
import type { BorrowedBlocks } from '../../exchange/lending/borrowed-blocks.ts'
import type { GeneratingModel } from '../../pretrained/open-model.ts'
import { openGeneratingModel } from '../../run/model/open-generating-model.ts'
import type { ServedModel } from '../../serve/served-model.ts'
import type { TaskContext } from '../context.ts'
import { audienceOf, type WriterOptions } from '../options.ts'
import { showFetching } from '../show-progress.ts'
import { offloadOf } from './borrow-layers.ts'
import { fetchShards } from './fetch-models.ts'
import { openVariant } from './open-variant.ts'
import { adviseBorrowing, stagedCheckpoint } from './staged-run.ts'

interface WriterRoom extends Pick<OpenGeneratorInit, 'context' | 'sequences'> {
  /** The number of tokens in the prompt and the answer together. @default as many as there is room for */
  tokens?: number
}

/**
 * Opens a model and its text generator as a command's options say, until `resources` are disposed of. From a family of
 * pruned models, it opens the variant that fits.
 * @throws MurmurError see `openVariant`, `borrowLayers` and `openGeneratingModel`
 */
export async function openWriter(
  context: TaskContext,
  place: string,
  options: WriterOptions,
  room: WriterRoom,
  resources: AsyncDisposableStack,
): Promise<GeneratingModel & Pick<ServedModel, 'checkLenders'>> {
  const { output, signal } = context
  const { tokens, ...own } = room
  const { sequences = 1 } = own
  const tokensOf = (longest: number) => Math.min(tokens ?? Infinity, sequences * (own.context ?? longest))
  const path = await openVariant(context, place, { ...options, tokens: tokensOf })
  const staged = options.borrow && (await stagedCheckpoint(output, path))
  if (staged) {
    const { generateThroughHosts, openSiteStage } = await import('./through-hosts.ts')
    const opened = await openSiteStage(context, path, staged)
    const { generator, checkLenders } = await generateThroughHosts(context, opened, options, own)
    resources.defer(() => generator.close())
    return { opened, generator, checkLenders }
  }
  const onNotice = ({ message }: { message: string }) => output.warn(message)
  const { backend, threads, strict, weights } = options
  let borrowed: BorrowedBlocks | undefined
  const offload = offloadOf(context, options, resources, blocks => {
    borrowed = blocks
  })
  const init = { ...own, backend, threads, strict, weights, offload, signal, onNotice }
  const { opened, generator } = await showFetching(context, shown =>
    openGeneratingModel(path, { ...options, audience: audienceOf(options), fetchShards }, { ...init, ...shown }),
  ).catch(adviseBorrowing(path))
  resources.defer(() => generator.close())
  return { opened, generator, checkLenders: () => borrowed?.checkLender() ?? true }
}
