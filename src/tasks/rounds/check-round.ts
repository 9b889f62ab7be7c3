import { MurmurError } from '../../core/errors.ts'
import type { FinishedRound } from '../../run/checkpoint/stored-rounds.ts'
import { streamLanguageModel } from '../../run/model/open-language-model.ts'
import { compareModels } from '../compare/compare-models.ts'
import { COLUMNS, type Difference, LEAST_PAIRS, type Metric } from '../compare/comparison.ts'
import type { TaskContext } from '../context.ts'
import { textLoss } from '../evaluate/evaluate-text.ts'
import { examplesToEvaluate, heldOutExamples } from '../evaluate/evaluation-data.ts'
import { fetchShards } from '../models/fetch-models.ts'
import type { ScorerOptions } from '../models/open-scorer.ts'

/**
 * The rise in loss that counts as noise. A loss must rise by more than both the share and the nats, because a paired
 * test finds the smallest change, and healthy rounds differ by this much.
 */
const NOISE = { share: 0.1, nats: 0.05 }

const exceedsNoise = (rise: number, before: number): boolean => rise > Math.max(NOISE.share * before, NOISE.nats)

/**
 * Whether the 95% interval of a difference lies wholly on the bad side.
 * @param before the loss of the model being served
 */
export function isClearlyWorse({ metric, low, high }: Difference, before: number): boolean {
  if (metric === 'validationLoss') return low !== null && exceedsNoise(low, before)
  return metric === 'exactMatch' && high !== null && high < 0
}

export interface RoundCheck {
  isWorse: boolean
  /** The scores as text, such as "loss 0.210 -> 1.930 on 40 examples". */
  scores: string
}

/**
 * Compares a new round's model with the one being served, on the site's fixed validation files, or else on the examples
 * that the new round has held out.
 * @returns undefined if there are no such files, and too few such examples
 * @throws MurmurError `CORPUS_TOO_SMALL`; see `compareModels`
 */
export async function checkRound(
  context: TaskContext,
  [serving, candidate]: readonly [FinishedRound, FinishedRound],
  { validation, backend, threads, weights }: ScorerOptions & { validation: readonly string[] | undefined },
): Promise<RoundCheck | undefined> {
  const options = { validation, backend, threads, weights }
  const change = (metric: Metric, before: number, after: number): string =>
    `${COLUMNS[metric].title} ${COLUMNS[metric].format(before)} -> ${COLUMNS[metric].format(after)}`
  // Notices about opening a checkpoint are left out, because the check reports only scores.
  const open = ({ delivered }: FinishedRound) =>
    streamLanguageModel(delivered, { fetchShards, audience: 'home' }, () => {}, context.signal)
  const { run, path } = await open(candidate)
  if (!validation && !(await heldOutExamples(context, { ...run!, path }))) return undefined
  if (validation && !(await examplesToEvaluate({ ...run!, path }, options))) {
    const lossOf = async (kept: FinishedRound): Promise<number> =>
      (await textLoss(context, await open(kept), { ...options, data: [...validation] })).loss
    const before = await lossOf(serving)
    const after = await lossOf(candidate)
    return {
      isWorse: !Number.isFinite(after) || exceedsNoise(after - before, before),
      scores: change('validationLoss', before, after),
    }
  }
  const compared = await compareModels(context, [candidate.delivered, serving.delivered], { ...options, answers: 0 })
  if (compared.examples < LEAST_PAIRS) {
    if (!validation) return undefined
    const message = `Expected at least ${LEAST_PAIRS} examples in ${validation.join(', ')} to check a model, got ${compared.examples}`
    throw new MurmurError({ code: 'CORPUS_TOO_SMALL', message })
  }
  const after = compared.models[0]!
  const before = compared.models[1]!
  const loss = change('validationLoss', before.validationLoss, after.validationLoss)
  const exact = change('exactMatch', before.metrics.exactMatch, after.metrics.exactMatch)
  const isWorse = compared.differences.some(each => isClearlyWorse(each, before.validationLoss))
  return {
    isWorse: isWorse || !Number.isFinite(after.validationLoss),
    scores: `${loss}, ${exact} on ${compared.examples} examples`,
  }
}
