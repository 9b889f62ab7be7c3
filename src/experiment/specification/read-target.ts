import { type Problem, wrongValue } from '../../core/settings/problems.ts'
import { costToTarget, LOSS, measuredScore, plainScore } from '../score.ts'
import type { ExperimentDefinition } from './experiment-schema.ts'

export interface ReadTarget {
  target?: number | undefined
  /** Whether `target` is a loss although `measure` names a metric. */
  isTargetLoss?: boolean
}

type Written = Pick<ExperimentDefinition, 'target' | 'measure' | 'command'>

/** Whether a number is too large for an accuracy, and too small to be meant as a percentage. */
const isLikeLoss = (value: number): boolean => value > 1 && value < 20

/** Finds out which score a file's `target` is in. A plain number is in the measured one, unless it can only be a loss. */
export function readTarget({ target, measure = 'loss', command }: Written): ReadTarget | { problem: Problem } {
  const refused = (expected: string) => ({ problem: wrongValue(['target'], target, expected) })
  const isCost = costToTarget(measure) !== undefined
  if (target === undefined) return isCost ? refused(`a number, as the measure is "${measure}"`) : {}
  const { name: measured } = measuredScore({ measure })
  const { name: plain } = plainScore({ name: measured })
  const mayBeLoss = plain !== LOSS.name && !isCost
  // A script's scores may have any range, such as percentages.
  const isLoss = mayBeLoss && plain === 'accuracy' && !command && typeof target === 'number' && isLikeLoss(target)
  const entries = Object.entries(typeof target === 'number' ? { [isLoss ? LOSS.name : plain]: target } : target)
  const [[name, value] = ['', 0], second] = entries
  const names = mayBeLoss ? [plain, LOSS.name] : [plain]
  if (second || !names.includes(measuredScore({ measure: name }).name))
    return refused(`a number, or one for ${names.join(' or ')}, as in {${plain}: 0.9}`)
  if (!command && name === 'accuracy' && !(value > 0 && value <= 1))
    return refused('an accuracy above 0 and at most 1, as `measure` names that metric')
  if (!command && name === LOSS.name && !(value > 0 && value <= 100)) return refused('a loss above 0 and at most 100')
  return { target: value, ...(mayBeLoss && name === LOSS.name && { isTargetLoss: true }) }
}
