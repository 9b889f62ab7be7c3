import { sum } from 'd3-array'
import { measuredScore } from '../score.ts'
import type { Estimate } from '../statistics/estimate.ts'
import { pairedDifference, verdict } from '../statistics/paired.ts'
import type { Analysis, GroupResult } from './analysis.ts'
import { type ArmResult, countApart, hasRounds } from './arm-result.ts'
import { quoteConditions } from './condition-groups.ts'
import { type Measure, measureOf } from './measure.ts'
import type { ReportSpecification } from './report-specification.ts'
import { inequality } from './setup-notes.ts'

/** With more arms than this, a sentence counts them instead of naming them. */
const MOST_NAMES = 3

/**
 * The experiment's result, in one line for each set of conditions. It calls an arm the best only if the 95% interval of
 * its paired difference to every other arm excludes zero, and never beside a failed cell or an unequal one.
 */
export function answer({ specification, groups }: Pick<Analysis, 'specification' | 'groups'>): string {
  if (specification.answer !== undefined) return specification.answer
  const arms = groups.flatMap(group => group.arms)
  const [done, missing] = [sum(arms, ({ runs }) => runs.planned - runs.missing), sum(arms, ({ runs }) => runs.missing)]
  if (done === 0) return 'No cell has finished yet.'
  const lines = specification.across ? acrossConditions(specification, groups) : ofGroups(groups)
  if (missing === 0) return lines.map(capitalized).join('\n')
  const progress = `After ${done} of ${done + missing} cells:`
  return lines.length === 1 ? `${progress} ${lines[0]}` : [progress, ...lines.map(capitalized)].join('\n')
}

/** Answers for every set of conditions, in the order of the experiment's file. */
function ofGroups(groups: readonly GroupResult[]): string[] {
  return groups.map(group => {
    const label = group.label && `${quoteConditions(group.varying)}: `
    return `${label}${comparison(group)} ${seedsOf([group])}.`
  })
}

/** Says how many seeds an answer rests on, which is what the arm with the fewest has run. */
function seedsOf(groups: readonly GroupResult[]): string {
  const counts = groups.flatMap(({ arms }) => arms.filter(hasRun).map(({ runs }) => runs.planned - runs.missing))
  const least = Math.min(...counts)
  return least === 1 ? '(one seed, so it may be chance)' : `(${least} seeds)`
}

function comparison(group: GroupResult): string {
  const { specification } = group
  // An arm that failed might have been the best.
  const failed = group.arms.filter(arm => arm.failed.length > 0)
  const cells = group.arms.flatMap(({ comparable }) => [...comparable.values()])
  const flaw = failed.length > 0 ? `not every run of ${names(failed)} finished` : inequality(cells)
  if (flaw) return `no arm can be ranked, because ${flaw}`
  const measure = measureOf(group.arms, specification, specification.measure)
  const common = group.arms.filter(arm => hasRun(arm) && countApart(arm) === 0)
  const ran = common.filter(arm => !measure.needsRounds || hasRounds(arm))
  const uncounted = common.filter(arm => !ran.includes(arm))
  const apart = withoutRounds(specification, group, uncounted) + unranked(group.arms)
  return `${apart && ran.length === 0 ? 'no arm can be ranked' : amongCommon(specification, measure, ran)}${apart}`
}

/** Compares arms that have no averaging rounds to count with the baseline, at equal tokens instead. */
function withoutRounds(specification: ReportSpecification, group: GroupResult, arms: readonly ArmResult[]): string {
  if (arms.length === 0) return ''
  const { noun, values, change } = measureOf(group.arms, specification, measuredScore(specification).name)
  const baseline = group.arms.find(({ name }) => name === specification.baseline)
  const listed = arms.map(arm => {
    if (!baseline || baseline === arm) return arm.name
    const { estimate } = pairedDifference(values(arm), values(baseline), specification.seeds)
    return estimate ? `${arm.name} (${noun}: ${change(estimate)})` : arm.name
  })
  return `; without averaging rounds: ${listed.join(', ')}`
}

function unranked(arms: readonly ArmResult[]): string {
  const apart = new Map(arms.filter(arm => countApart(arm) > 0).map(arm => [arm.name, arm]))
  return apart.size > 0
    ? `; not ranked, because the sites ended with different models: ${names([...apart.values()])}`
    : ''
}

function amongCommon(specification: ReportSpecification, measure: Measure, ran: readonly ArmResult[]): string {
  const able = ran.filter(arm => isComplete(arm, measure))
  const excluded = ran.filter(arm => !able.includes(arm) && needsMention(arm, measure))
  const [only, second] = able
  if (!only) return `no arm ${measure.did} in every run`
  if (!second) {
    const outcome = measure.outcome?.(only)
    if (ran.length === 1) return [only.name, measure.did, outcome].filter(Boolean).join(' ')
    return `only ${only.name} ${measure.did} in every run${outcome ? `, ${outcome}` : ''}`
  }
  return `${ranking(specification, measure, able)}${caveats(excluded, measure)}`
}

function caveats(arms: readonly ArmResult[], { did, remark }: Measure): string {
  const excluded = arms.length > 0 ? `; not compared, because not every run ${did}: ${names(arms)}` : ''
  return remark ? `${excluded}; ${remark}` : excluded
}

const hasRun = ({ complete, failed }: ArmResult): boolean => complete.size + failed.length > 0

/** Whether an arm has a failed run or any value, so that the answer must mention what is incomplete about it. */
const needsMention = (arm: ArmResult, { values }: Measure): boolean => arm.failed.length + values(arm).size > 0

/**
 * Whether all of an arm's runs have a value. A failed run, or one that missed the target, is rarely one of the best:
 * without it, the arm's mean would flatter it.
 */
function isComplete(arm: ArmResult, { values }: Measure): boolean {
  return arm.failed.length === 0 && arm.complete.size > 0 && values(arm).size === arm.complete.size
}

/** Says which arm is best, and by how much. @param arms at least two arms */
function ranking(specification: ReportSpecification, measure: Measure, arms: readonly ArmResult[]): string {
  const { baseline, seeds } = specification
  const minus = (arm: ArmResult, other: ArmResult) =>
    pairedDifference(measure.values(arm), measure.values(other), seeds).estimate
  const reference = arms.find(({ name }) => name === baseline) ?? arms[0]!
  const inOrder = arms.toSorted((a, b) => (minus(a, reference)?.mean ?? 0) - (minus(b, reference)?.mean ?? 0))
  const [best, next] = inOrder as [ArmResult, ArmResult]
  const other = best === reference ? next : reference
  const lead = minus(best, other)
  if (!lead) return `no seed has results of both ${best.name} and ${other.name}`
  // A single seed has no interval, so only an exact tie counts as no difference.
  const isAhead = (a: ArmResult, b: ArmResult): boolean =>
    lead.interval ? isBelow(minus(a, b)) : (minus(a, b)?.mean ?? 0) < 0
  const rivals = inOrder.filter(arm => arm !== best && !isAhead(best, arm))
  if (rivals.length === 0) return `${best.name} has ${measure.best}${measure.lead(lead, other.name)}`
  if (arms.length === 2) return undecided(specification, measure, best === reference ? next : best, reference)
  // The table compares with the baseline, and can show differences there although the best arm is too noisy for any.
  const differ = (a: ArmResult, b: ArmResult): boolean => isAhead(a, b) || isAhead(b, a)
  const clear = arms.filter(arm => arm !== best && best !== reference && differ(arm, reference))
  const sizes = clear.map(arm => `${arm.name} (${measure.change(minus(arm, reference)!)})`)
  const listed = clear.length > MOST_NAMES ? names(clear) : sizes.join(' and ')
  const also = clear.length > 0 ? `; ${listed} ${clear.length > 1 ? 'differ' : 'differs'} from ${reference.name}` : ''
  if (!arms.some(a => arms.some(b => differ(a, b))))
    return `no difference in ${measure.noun} could be shown between ${names(arms)}`
  if (rivals.length === arms.length - 1) return `no arm could be shown to have ${measure.best}${also}`
  const against = rivals.includes(other) ? '' : measure.lead(lead, other.name)
  return `${best.name} has ${measure.best}${against}, but no difference to ${names(rivals)} could be shown${against ? '' : also}`
}

function undecided(
  { baseline, seeds, margin }: ReportSpecification,
  { noun, values, change }: Measure,
  arm: ArmResult,
  other: ArmResult,
): string {
  const paired = pairedDifference(values(arm), values(other), seeds)
  const small = margin !== undefined && noun.startsWith('loss at ') && other.name === baseline
  const within = small && verdict(paired, margin) === 'non-inferior' ? `, less than the margin of ${margin}` : ''
  return `no difference in ${noun} could be shown between ${arm.name} and ${other.name}: ${change(paired.estimate!)}${within}`
}

/** Compares each arm under one condition with itself under another, for every combination of the other conditions. */
function acrossConditions(specification: ReportSpecification, groups: readonly GroupResult[]): string[] {
  const [name] = Object.keys(specification.across!) as [string]
  const byOthers = Map.groupBy(groups, ({ conditions }) => JSON.stringify({ ...conditions, [name]: undefined }))
  return Array.from(byOthers.values(), alike => `${acrossLabels(alike[0]!.specification, alike)} ${seedsOf(alike)}.`)
}

/** @param groups those that differ only in the condition of `across` */
function acrossLabels(specification: ReportSpecification, groups: readonly GroupResult[]): string {
  const [[name, [from, to]]] = Object.entries(specification.across!) as [[string, readonly [string, string]]]
  const [before, after] = [from, to].map(label => groups.find(({ conditions }) => conditions[name] === label))
  if (!before || !after) return `no cell with ${name} ${before ? to : from} has finished`
  const measure = measureOf([...before.arms, ...after.arms], specification, specification.measure)
  const pairs = after.arms
    .map((arm, i) => ({ arm, earlier: before.arms[i]! }))
    .filter(({ arm, earlier }) => countApart(arm) + countApart(earlier) === 0)
  const able = pairs.filter(({ arm, earlier }) => isComplete(arm, measure) && isComplete(earlier, measure))
  const excluded = pairs.flatMap(pair => {
    const both = [pair.arm, pair.earlier]
    const isMissed = !able.includes(pair) && both.every(hasRun) && both.some(arm => needsMention(arm, measure))
    return isMissed ? [pair.arm] : []
  })
  const changes = able.flatMap(({ arm, earlier }) => {
    const { estimate } = pairedDifference(measure.values(arm), measure.values(earlier), specification.seeds)
    return estimate ? [{ estimate, text: `${arm.name} (${measure.change(estimate)})` }] : []
  })
  const without = caveats(excluded, measure) + unranked([...before.arms, ...after.arms])
  if (changes.length === 0) return `no seed has results with both ${before.label} and ${after.label}${without}`
  const shown = changes.filter(({ estimate }) => !estimate.interval || isBelow(estimate) || isAbove(estimate))
  const unclear = changes.filter(change => !shown.includes(change))
  const list = (some: typeof changes) => some.map(({ text }) => text).join(', ')
  return [
    `with ${after.label} instead of ${from}, `,
    shown.length > 0 ? `the ${measure.noun} changes for ${list(shown)}` : '',
    shown.length > 0 && unclear.length > 0 ? '; ' : '',
    unclear.length > 0
      ? `no change ${shown.length > 0 ? '' : `of the ${measure.noun} `}could be shown for ${list(unclear)}`
      : '',
    without,
  ].join('')
}

function isBelow(estimate: Estimate | undefined): boolean {
  return estimate?.interval !== undefined && estimate.interval.high < 0
}

function isAbove({ interval }: Estimate): boolean {
  return interval !== undefined && interval.low > 0
}

/** Names arms, as in "a, b and c", or counts them, as in "6 arms". */
function names(arms: readonly ArmResult[]): string {
  if (arms.length > MOST_NAMES) return `${arms.length} arms`
  return new Intl.ListFormat('en-GB').format(arms.map(({ name }) => name))
}

/** Capitalises a sentence. Names such as int8 stay as they are. */
function capitalized(text: string): string {
  return /^[a-z][a-z-]*[\s,:]/.test(text) ? `${text[0]!.toUpperCase()}${text.slice(1)}` : text
}
