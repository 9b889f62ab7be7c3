import { formatOfModel } from '../../compute/data/chat/text-format.ts'
import { openPartition } from '../../compute/trainer/open-run.ts'
import type { StagedModel } from '../../pretrained/blocks/staged-model.ts'
import type { OpenedCheckpoint } from '../../run/checkpoint/open-checkpoint.ts'
import { rowsOf } from '../../run/model/held-out-text.ts'
import { trainerConfig } from '../../run/model/trainer-settings.ts'
import type { TaskContext } from '../context.ts'
import { openScorer, type ScorerOptions } from '../models/open-scorer.ts'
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
