import type { RunSpecification } from '../../../run/specification/schema.ts'

/** The examples that the report measures for each one that the run trains on, or for each second until its deadline. */
const SCORED = 0.25

/**
 * Limits on generating answers for the report. It takes at most `ofTraining` of the time spent in steps, and `ofLinger`
 * of the time for which other sites wait. Below `leastMs` it is skipped, since opening a model takes seconds. Without
 * those limits, two models answer in roughly `ofMeasuring` times the time of one validation loss.
 */
export const GENERATION = { ofTraining: 0.1, ofLinger: 0.5, leastMs: 2000, ofMeasuring: 15 }

/**
 * Returns the most examples that the report measures. The run's settings fix that number, so that the starting and the
 * final model get the same examples.
 */
export function scoredExamples(
  { steps, tokens = 0, time, batch, evaluation }: RunSpecification,
  tokensPerStep: number,
): number {
  const length = time ?? batch * (steps ?? tokens / Math.max(1, tokensPerStep))
  return Math.max(batch * evaluation.batches, Math.ceil(SCORED * length))
}

/** Returns the milliseconds that the report may spend on generating answers. */
export function generationMs(computeMs: number, lingerMs: number): number {
  const ms = Math.min(GENERATION.ofTraining * computeMs, GENERATION.ofLinger * lingerMs)
  return ms < GENERATION.leastMs ? 0 : ms
}
