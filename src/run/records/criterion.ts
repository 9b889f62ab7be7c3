// The number by which a site tells a better model from a worse one. Wherever a criterion is optional, undefined stands
// for the validation loss, and null says that the site's script has declared none.
import type { Criterion, Score } from '../../core/events/run-report.ts'

type Declared = Criterion | null | undefined

const LOSS: Criterion = { name: 'loss' }

/** Whether the criterion is the validation loss, for which the run has rules of its own. */
export const isLoss = (criterion: Declared): boolean => isSameCriterion(criterion, LOSS)

export function isSameCriterion(one: Declared = LOSS, other: Declared = LOSS): boolean {
  return one?.name === other?.name && signOf(one) === signOf(other)
}

/** Returns the factor that makes a difference of two values positive where the first is worse. */
export const signOf = (criterion: Declared): number => (criterion?.isHigherBetter ? -1 : 1)

/** Returns a validation's value of the criterion; undefined if it has no finite one. */
export function valueIn(
  score: (Pick<Score, 'loss'> & { metrics?: Readonly<Score['metrics']> }) | null | undefined,
  criterion: Declared = LOSS,
): number | undefined {
  const value = criterion && (criterion.name === LOSS.name ? score?.loss : score?.metrics?.[criterion.name])
  return Number.isFinite(value) ? value! : undefined
}

export const nameOfCriterion = (criterion: Declared): string => (criterion ?? LOSS).name

/** Says that the criterion got worse, as in "loss rose" or "f1 fell". */
export const worsenedText = (criterion: Declared): string =>
  `${nameOfCriterion(criterion)} ${criterion?.isHigherBetter ? 'fell' : 'rose'}`

/** Says that the criterion is better, as in "lower validation loss". */
export const betterText = (criterion: Declared): string =>
  `${criterion?.isHigherBetter ? 'higher' : 'lower'} validation ${nameOfCriterion(criterion)}`
