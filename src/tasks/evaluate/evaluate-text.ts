import { sequenceLoss } from '../../compute/decoder/sequence-loss.ts'
import { choosePytorch } from '../../compute/pytorch/choose-pytorch.ts'
import { usage } from '../../core/errors.ts'
import { threadShare } from '../../core/machine/machine-share.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'
import { type AnyModel, loadWhole, type StreamedModel } from '../../pretrained/streamed-model.ts'
import { heldOutText } from '../../run/model/held-out-text.ts'
import type { TaskContext } from '../context.ts'
import { openDecoder } from '../models/open-decoder.ts'
import { defaultWeights, openScorer, type ScorerOptions } from '../models/open-scorer.ts'
import type { ComputeOptions } from '../options.ts'

interface EvaluateTextOptions extends ComputeOptions, Pick<ScorerOptions, 'weights'> {
  data?: string[]
  batches?: number
}

/** How well a model predicts a text. */
interface TextEvaluation {
  /** The mean loss, in nats per token. */
  loss: number
  tokens: number
  bytesPerToken: number
  /** The precision of the weights during the measurement. */
  weights: string
}

/** Measures a model that has no run, and so no validation set, on a text. @throws MurmurError `USAGE`; see `heldOutText` */
export async function evaluatePretrained(
  context: TaskContext,
  model: StreamedModel,
  options: EvaluateTextOptions,
): Promise<TextEvaluation> {
  requireFollowed(options)
  const { signal } = context
  const { backend, threads = await threadShare(), weights: wanted = defaultWeights(model) } = options
  if (wanted === 'float32' && !(await choosePytorch(backend, { isBuiltIn: !model.base.outlined, suits: false })))
    return await evaluateText({ ...(await loadWhole(model)), path: model.path }, options, signal)
  return await textLoss(context, model, { ...options, threads })
}

/**
 * Measures any language model's loss on a text, at the precision that `openScorer` chooses.
 * @throws MurmurError see `heldOutText`
 */
export async function textLoss(
  context: TaskContext,
  model: AnyModel & { path: string },
  { data, batches, ...options }: ScorerOptions & Pick<EvaluateTextOptions, 'data' | 'batches'>,
): Promise<TextEvaluation> {
  const { signal } = context
  const sequences = (await heldOutText(model, data, batches)).sequences.map(all => all.subarray(0, model.model.context))
  const { generator, weights } = await openScorer(context, model, options, sequences[0]!.length)
  try {
    const sizes = sizesOf(sequences, model)
    let sum = 0
    for (const sequence of sequences)
      for (const { logProbability } of await generator.review([...sequence], 1, signal)) sum -= logProbability
    return { ...sizes, loss: sum / sizes.tokens, weights }
  } finally {
    await generator.close()
  }
}

/** Measures the loss on a text with a model that is wholly loaded in float32. */
async function evaluateText(
  model: LanguageModel & { path: string },
  options: EvaluateTextOptions,
  signal: AbortSignal,
): Promise<TextEvaluation> {
  const { threads, data, batches } = options
  const { sequences } = await heldOutText(model, data, batches)
  const decoder = await openDecoder(model, Math.max(...sequences.map(({ length }) => length)), threads)
  try {
    return { ...sizesOf(sequences, model), loss: await sequenceLoss(decoder, sequences, signal), weights: 'float32' }
  } finally {
    await decoder.close()
  }
}

function sizesOf(
  sequences: readonly Int32Array[],
  { tokenizer }: Pick<LanguageModel, 'tokenizer'>,
): Pick<TextEvaluation, 'tokens' | 'bytesPerToken'> {
  const predicted = sequences.map(sequence => sequence.subarray(1))
  const tokens = predicted.reduce((sum, { length }) => sum + length, 0)
  const bytes = predicted.reduce((sum, sequence) => sum + tokenizer.byteLength(sequence), 0)
  return { tokens, bytesPerToken: bytes / tokens }
}

/**
 * Refuses the options that concern the training graph, which is not built for a pretrained model.
 * @throws MurmurError `USAGE`
 */
function requireFollowed({ backend, precision, memory }: ComputeOptions): void {
  const refuse = (expected: string, got: string) => {
    throw usage(`Expected ${expected} for a pretrained model, got ${got}`)
  }
  if (!['auto', 'cpu', 'pytorch'].includes(backend)) refuse('--backend cpu or pytorch', backend)
  if (precision !== 'float32') refuse('--precision float32', precision)
  if (memory !== undefined) refuse('no --memory', `${memory} bytes`)
}
