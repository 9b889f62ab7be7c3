import { Decoder } from '../../compute/decoder/decoder.ts'
import { networkOf } from '../../compute/decoder/network-of.ts'
import type { WeightFormat } from '../../compute/decoder/weight-format.ts'
import type { TokenGenerator } from '../../compute/generate/token-generator.ts'
import { usage } from '../../core/errors.ts'
import { threadShare } from '../../core/machine/machine-share.ts'
import { isStaged } from '../../pretrained/blocks/staged-model.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'
import { type GeneratorInit, generatorOf } from '../../pretrained/open-model.ts'
import { type AnyModel, isStreamed } from '../../pretrained/streamed-model.ts'
import { openPytorch } from '../../pretrained/transformers/open-pytorch.ts'
import type { TaskContext } from '../context.ts'
import type { BorrowOptions } from '../options.ts'
import { showFetching } from '../show-progress.ts'

/**
 * Opens a model for measuring its loss.
 * @param context the longest sequence, in tokens
 * @throws MurmurError `USAGE` for a model that the decoder cannot compute
 */
export async function openDecoder(
  { settings, model, memory }: LanguageModel,
  context: number,
  threads?: number,
): Promise<Decoder> {
  const network = networkOf(settings, model.vocabulary)
  if (network) return await Decoder.open({ network, memory, context, threads: threads ?? (await threadShare()) })
  throw usage('Cannot evaluate this model: its head size must be a multiple of 8, or of 16 for a llama')
}

export type ScorerOptions = Pick<GeneratorInit, 'backend' | 'threads' | 'strict' | 'weights'> & BorrowOptions

/**
 * The most parameters with which a model is scored in float32 by default: 1 GB. The limit does not depend on the
 * machine, so that sites can compare their scores.
 */
const MOST_EXACT = 250e6

/**
 * Opens a model for `evaluate`: by default a small one in exact float32, and a larger one quantized as for `generate`.
 * @throws MurmurError see `generatorOf`
 */
export async function openScorer(
  command: TaskContext,
  model: AnyModel,
  { backend, threads: given, strict, weights: asked, borrow }: ScorerOptions,
  context: number,
  sequences = 1,
): Promise<{ generator: TokenGenerator; weights: string }> {
  const threads = given ?? (await threadShare())
  if (isStaged(model)) {
    const { generateThroughHosts } = await import('./through-hosts.ts')
    const options = { backend, threads, strict, borrow, weights: asked, builtInWeights: defaultWeights(model) }
    return await generateThroughHosts(command, model, options, { context, sequences })
  }
  return await showFetching(command, async shown => {
    const init = { ...shown, backend, threads, strict, context, sequences, weights: asked }
    const pytorch = isStreamed(model) && (await openPytorch(model, init))
    if (pytorch) return { generator: pytorch, weights: pytorch.weights }
    const builtIn = backend === undefined || backend === 'auto' ? 'cpu' : backend
    const weights = asked ?? (builtIn === 'cpu' ? defaultWeights(model) : 'float32')
    return { weights, generator: await generatorOf(model, { ...init, backend: builtIn, weights }) }
  })
}

export function defaultWeights(model: AnyModel): WeightFormat {
  const isLarge = isStreamed(model) && model.memory.layout.length > MOST_EXACT
  if (!isLarge || !networkOf(model.settings, model.model.vocabulary)) return 'float32'
  return model.base.precision === 'int4' ? 'int4' : 'int8'
}
