import { formatInterval, formatPercent, formatScientific, NOTHING } from '../figure/format.ts'
import { estimate } from '../statistics/estimate.ts'
import type { Analysis, GroupResult } from './analysis.ts'
import { type ArmResult, describeAbsence } from './arm-result.ts'
import { CONSENSUS, consensusOf, meanRounds, mixesAlone } from './consensus.ts'
import type { Column, Table } from './table.ts'

const LIMIT = formatScientific(CONSENSUS)

/** The columns for a group without training, in place of losses, traffic and waiting. */
export const consensusColumns: readonly Column[] = [
  { title: `rounds until Ξ/Ξ₀ < ${LIMIT}`, cell: describeRounds },
  { title: '95% interval', cell: describeInterval },
  {
    title: 'remains after a round',
    cell: arm => consensusOf(arm).contraction?.mean.toFixed(3) ?? NOTHING,
  },
  {
    title: 'final Ξ/Ξ₀',
    cell: ({ relativeConsensusDistance: found }) => (found ? formatScientific(found.mean) : NOTHING),
  },
]

/**
 * Rounds of every arm under each condition, and the increase from the first condition to the last: in whole rounds, and computed
 * from the share that remains after a round, which is continuous. Undefined unless exactly one condition varies.
 */
export function consensusAcross({ groups, varying }: Analysis): Table | undefined {
  const [name, other] = varying
  const [first, last] = [groups[0], groups.at(-1)]
  if (name === undefined || other !== undefined || !first || !last || !groups.every(mixesAlone)) return undefined
  const value = (group: GroupResult) => String(group.conditions[name])
  return {
    caption: `Rounds until Ξ/Ξ₀ < ${LIMIT}, by ${name}: means over seeds`,
    titles: ['arm', ...groups.map(value), `increase from ${value(first)} to ${value(last)}`, 'increase by contraction'],
    rows: first.arms.map((arm, i) => ({
      arm,
      cells: [
        ...groups.map(group => describeRounds(group.arms[i]!)),
        describeIncrease(first.arms[i]!, last.arms[i]!),
        describeSlowing(first.arms[i]!, last.arms[i]!),
      ],
    })),
  }
}

function describeRounds(arm: ArmResult): string {
  const found = meanRounds(consensusOf(arm))
  return found ? `${found.censored ? '> ' : ''}${found.value.toFixed(1)}` : describeAbsence(arm)
}

function describeInterval(arm: ArmResult): string {
  const rounds = [...consensusOf(arm).rounds.values()]
  if (rounds.some(({ censored }) => censored)) return NOTHING
  return formatInterval(estimate(rounds.map(({ value }) => value))?.interval, rounds => rounds.toFixed(1)) || NOTHING
}

/**
 * Describes the increase in averaging rounds. It is a lower bound if only the later condition did not reach consensus.
 */
function describeIncrease(before: ArmResult, after: ArmResult): string {
  const [from, to] = [meanRounds(consensusOf(before)), meanRounds(consensusOf(after))]
  if (!from || !to || from.censored || from.value === 0) return NOTHING
  return `${to.censored ? '> ' : ''}${formatPercent(to.value / from.value - 1)}`
}

/**
 * Describes how much slower consensus becomes: the averaging rounds to a given distance are proportional to 1 /
 * -ln(contraction).
 */
function describeSlowing(before: ArmResult, after: ArmResult): string {
  const [from, to] = [before, after].map(arm => consensusOf(arm).contraction?.mean ?? 0)
  if (!from || !to || to >= 1) return NOTHING
  return formatPercent(Math.log(from) / Math.log(to) - 1)
}
