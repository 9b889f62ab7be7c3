import { ownSamples } from '../cell-record.ts'
import { formatBytes, formatDuration } from '../figure/format.ts'
import { costToTarget, LOSS, measuredScore, plainScore } from '../score.ts'
import type { Estimate } from '../statistics/estimate.ts'
import type { BySeed } from '../statistics/paired.ts'
import type { Censored } from '../statistics/ratio.ts'
import { type ArmResult, censoredMedian, finalEstimate } from './arm-result.ts'
import { endedEarlier, scoresAt } from './comparison.ts'
import { consensusOf } from './consensus.ts'
import { inUnit, lossUnit, type ReportSpecification, targetName } from './report-specification.ts'
import { formatOf } from './table.ts'

/** What an experiment's answer compares. Lower is better. */
export interface Measure {
  /** The measure's name, such as "loss at equal time". */
  readonly noun: string
  /** What the best arm has, such as "the lowest loss at equal time". */
  readonly best: string
  /** What a run with a value did, such as "reached the target loss". */
  readonly did: string
  /** What an arm achieved, where no other is compared with it: "after 62 averaging rounds". */
  outcome?(arm: ArmResult): string | undefined
  /** Whether only arms with averaging rounds have a value. */
  readonly needsRounds?: boolean
  /** What a reader must know about the comparison. */
  readonly remark?: string
  /**
   * The arm's values by seed, whose differences are compared: scores, negated if higher is better, or logarithms where arms
   * differ by factors. A run without a value, such as one that missed the target, has no entry.
   */
  values(arm: ArmResult): BySeed
  /** How far another arm is behind the best: ": 0.74 nats [0.70, 0.78] below all-reduce" */
  lead(size: Estimate, other: string): string
  /** A difference with its sign, or a factor: "+0.07 nats [0.02, 0.12]", "1.9 times [1.8, 2.0]" */
  change(size: Estimate): string
}

/**
 * The measure that the experiment names, or the one that suits it.
 * @param arms all that are compared: what counts as equal is what all of them reached
 */
export function measureOf(
  arms: readonly ArmResult[],
  specification: ReportSpecification,
  name: string = specification.target === undefined ? 'loss at equal tokens' : 'time to target',
): Measure {
  const [cost, target] = [costToTarget(name), targetName(specification)]
  const toTarget = (
    key: keyof ArmResult['toTarget'],
    [noun, superlative, behind]: readonly [string, string, string],
    format: (value: number) => string,
  ): Measure => ({
    ...factor(`${noun} to the ${target}`, superlative, behind, `reached the ${target}`, arm =>
      reached(arm.toTarget[key]),
    ),
    outcome({ toTarget: { [key]: costs } }) {
      const median = censoredMedian(costs.values())
      return median && `after ${costs.size > 1 ? 'a median of ' : ''}${format(median.value)}`
    },
  })
  switch (cost ? `${cost} to target` : name) {
    case 'time to target':
      return toTarget('time', ['time', 'the shortest', 'takes * as long'], formatDuration)
    case 'bytes to target':
      return toTarget('bytes', ['traffic', 'the least', 'sends * as many bytes'], formatBytes)
    case 'rounds to target':
      return {
        ...toTarget('rounds', ['number of averaging rounds', 'the lowest', 'needs * as many'], describeRounds),
        needsRounds: true,
      }
    case 'rounds to consensus':
      return factor('number of rounds to consensus', 'the lowest', 'needs * as many', 'reached consensus', arm =>
        reached(consensusOf(arm).rounds),
      )
    case 'consensus distance':
      return factor('consensus distance', 'the smallest', 'has * that distance', 'finished', ({ complete }) =>
        [...complete].map(([seed, cell]) => [seed, ownSamples(cell).at(-1)!.relativeConsensusDistance]),
      )
    default:
      return atEqualCost(arms, { ...specification, measure: name })
  }
}

const describeRounds = (rounds: number): string => `${rounds} averaging ${rounds === 1 ? 'round' : 'rounds'}`

function atEqualCost(arms: readonly ArmResult[], specification: ReportSpecification): Measure {
  const { currency, ...score } = measuredScore(specification)
  const noun = `${score.name} at equal ${inUnit(specification, currency)}`
  const format = formatOf(score)
  const unit = plainScore(score).name === LOSS.name ? lossUnit(specification, '*', 'nats') : format.unit
  const rises = score.better === 'higher'
  const read = scoresAt(arms, specification.seeds, score, currency)
  return {
    noun,
    best: `the ${rises ? 'highest' : 'lowest'} ${noun}`,
    did: 'finished',
    outcome(arm) {
      const final = finalEstimate(arm, score)
      return final && `with ${score.name} ${format.value(final.mean)}`
    },
    remark: endedEarlier(arms, currency),
    values: arm => new Map(Array.from(read(arm), ([seed, value]) => [seed, format.scale * (rises ? -value : value)])),
    lead: (size, other) => `: ${describe(negated(size), unit)} ${rises ? 'above' : 'below'} ${other}`,
    change(size) {
      const signed = rises ? negated(size) : size
      return `${signed.mean > 0 ? '+' : ''}${describe(signed, unit)}`
    },
  }
}

/** Creates a measure by which arms differ in factors. @param behind what another arm does, with `*` for the factor */
function factor(
  noun: string,
  superlative: string,
  behind: string,
  did: string,
  read: (arm: ArmResult) => Iterable<readonly [seed: number, value: number]>,
): Measure {
  return {
    noun,
    best: `${superlative} ${noun}`,
    did,
    values: arm => new Map([...read(arm)].map(([seed, value]) => [seed, Math.log(value)])),
    lead: (size, other) => `; ${other} ${behind.replace('*', describe(exponential(negated(size)), 'times'))}`,
    change: size => describe(exponential(size), 'times'),
  }
}

function reached(values: ReadonlyMap<number, Censored>): [number, number][] {
  return [...values].flatMap(([seed, { value, censored }]) => (censored ? [] : [[seed, value]]))
}

function negated({ mean, interval, count }: Estimate): Estimate {
  return { count, mean: -mean, interval: interval && { low: -interval.high, high: -interval.low } }
}

function exponential({ mean, interval, count }: Estimate): Estimate {
  return {
    count,
    mean: Math.exp(mean),
    interval: interval && { low: Math.exp(interval.low), high: Math.exp(interval.high) },
  }
}

/**
 * Formats an estimate, as in "0.74 nats [0.70, 0.78]", with as many decimals as the interval supports, and enough to
 * tell its ends and the mean from zero.
 */
function describe({ mean, interval }: Estimate, unit: string): string {
  const { low, high } = interval ?? { low: mean, high: mean }
  const half = Math.max((high - low) / 2, Math.abs(mean) / (interval ? 100 : 20)) || 1
  const least = Math.min(...[low, high].map(Math.abs).filter(end => end > 0), half)
  const supported = Math.min(4, Math.max(Math.abs(mean) < 10 ? 1 : 0, Math.ceil(-Math.log10(least))))
  const decimals = [0, 1, 2, 3, 4].slice(supported).find(digits => Number(mean.toFixed(digits)) !== 0) ?? supported
  const written = (value: number) =>
    value
      .toFixed(decimals)
      .replace(/^-(?=.*[1-9])/, '−')
      .replace('-', '')
  return `${written(mean)}${unit && ` ${unit}`}${interval ? ` [${written(low)}, ${written(high)}]` : ''}`
}
