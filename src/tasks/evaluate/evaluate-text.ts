import { formatOfModel } from '../../compute/data/chat/text-format.ts'
import { sequenceLoss } from '../../compute/decoder/sequence-loss.ts'
import { reviewAll, reviewGroups } from '../../compute/generate/review-all.ts'
import { choosePytorch } from '../../compute/pytorch/choose-pytorch.ts'
import { openPartition } from '../../compute/trainer/open-run.ts'
import { usage } from '../../core/errors.ts'
import type { StagedModel } from '../../pretrained/blocks/staged-model.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'
import { type AnyModel, loadWhole, type StreamedModel } from '../../pretrained/streamed-model.ts'
import type { OpenedCheckpoint } from '../../run/checkpoint/open-checkpoint.ts'
import { heldOutText, rowsOf } from '../../run/model/held-out-text.ts'
import { trainerConfig } from '../../run/model/trainer-settings.ts'
import type { TaskContext } from '../context.ts'
import { defaultWeights, openDecoder, openScorer, type ScorerOptions } from '../models/open-scorer.ts'
import type { ComputeOptions } from '../options.ts'
import { showTokenising } from '../show-progress.ts'
import { type EvaluationOptions, evaluationData } from './evaluation-data.ts'

interface TextScore {
  loss: number
  metrics: { accuracy: number }
  tokens: number
  bytesPerToken: number
  weights: string
}

/**
 * Measures a run with pipeline stages, whose later stages other hosts compute, on the batches of text that a trainer
 * validates on.
 * @throws MurmurError see `evaluationData`, `openPartition` and `openScorer`
 */
export async function evaluateStagedText(
  command: TaskContext,
  checkpoint: OpenedCheckpoint,
  model: StagedModel,
  options: EvaluationOptions & ScorerOptions & { batches?: number },
): Promise<TextScore> {
  const { output, signal } = command
  const run = trainerConfig(
    { ...checkpoint, partition: 0 },
    { ...(await evaluationData(checkpoint, options)), compute: {} },
  )
  const own = model.hasBase ? { ...run.own, format: formatOfModel(model) } : run.own
  const config = { ...run, own, validationBatches: options.batches ?? run.validationBatches }
  const { train, validation } = await showTokenising(output, onProgress =>
    openPartition(config, 0, { signal, onProgress }),
  )
  train.close()
  const sequences = validation.flatMap(batch => rowsOf(batch, config.batch))
  const { generator, weights } = await openScorer(command, model, options, sequences[0]!.length - 1)
  const sums = { loss: 0, right: 0, tokens: 0, bytes: 0 }
  try {
    for (const sequence of sequences) {
      for (const [i, { logProbability, best }] of (await generator.review([...sequence], 1, signal)).entries()) {
        sums.loss -= logProbability
        sums.right += Number(best === sequence[i + 1])
      }
      sums.tokens += sequence.length - 1
      sums.bytes += model.tokenizer.byteLength(sequence.subarray(1))
    }
  } finally {
    await generator.close()
  }
  const { loss, right, tokens, bytes } = sums
  return { loss: loss / tokens, metrics: { accuracy: right / tokens }, tokens, bytesPerToken: bytes / tokens, weights }
}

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
  const { backend, weights: wanted = defaultWeights(model) } = options
  if (wanted === 'float32' && !(await choosePytorch(backend, { isBuiltIn: !model.base.outlined, suits: false })))
    return await evaluateText({ ...(await loadWhole(model)), path: model.path }, options, signal)
  return await textLoss(context, model, options)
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
    for (const group of reviewGroups(generator, sequences, ({ length }) => length)) {
      const requests = group.map(sequence => ({ tokens: [...sequence], first: 1 }))
      for (const { logProbability } of (await reviewAll(generator, requests, signal)).flat()) sum -= logProbability
    }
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
