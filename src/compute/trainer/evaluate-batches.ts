import { batchWeight } from '../data/batch-weight.ts'
import { trainedTokens } from '../data/examples/example-batch.ts'
import type { Batch } from '../engine/engine.ts'
import { type Measurement, meanMeasurement } from '../engine/measurement.ts'
import type { Evaluation } from './trainer.ts'

/** @param init `areAnswers`: each batch is one example */
export async function evaluateBatches(
  batches: readonly Batch[],
  evaluate: (batch: Batch) => Promise<Measurement>,
  { tokensPerStep, areAnswers }: { tokensPerStep: number; areAnswers: boolean },
): Promise<Omit<Evaluation, 'step'>> {
  const parts: Measurement[] = []
  for (const batch of batches) parts.push(await evaluate(batch))
  const weights = batches.map(batch => batchWeight(batch, tokensPerStep))
  const tokens = Math.round(weights.reduce((sum, weight) => sum + weight, 0) * tokensPerStep)
  const { loss, metrics } = meanMeasurement(parts, weights)
  if (!areAnswers || metrics.accuracy === undefined) return { loss, metrics, tokens }
  // Greedy decoding gives an answer's tokens exactly if each is the most probable after those before it, so no decoder is needed.
  const exact = parts.filter((part, i) => (1 - part.metrics.accuracy!) * trainedTokens(batches[i]!)!.length < 0.5)
  return { loss, metrics: { ...metrics, exactMatch: exact.length / parts.length }, tokens, count: parts.length }
}
