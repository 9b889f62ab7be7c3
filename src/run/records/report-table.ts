import {
  INCIDENTS,
  type Incident,
  isExactMatchTelling,
  type ReportedSite,
  type RunReport,
  type Score,
} from '../../core/events/run-report.ts'
import { WHOLE } from '../../core/mesh/held-out.ts'
import { holdUpOf, holdUpText } from '../../core/mesh/hold-up.ts'
import { areMany } from '../../core/mesh/spread.ts'
import { clearlyLowerLoss, criterionOf, isFinalMoreAccurate, isLuckyStart } from './best-scores.ts'
import { nameOfCriterion, signOf, valueIn, worsenedText } from './criterion.ts'
import { lateText, shareText, undeliveredText } from './delivery-text.ts'
import { MOST_METRICS } from './report-schema.ts'
import { missingText, namesText, REASONS, shardNotes } from './result-text.ts'

/** A report as plain text, the same in terminals, pages and model cards. */
export interface ReportTable {
  titles: string[]
  rows: string[][]
  notes: string[]
}

export const NOT_COMPARED =
  'Not compared with training alone: a gain over the starting model does not show that joining paid.'

/** The number of validation examples below which one of them is more than three points of exact match. */
const FEW = 30

/** A loss that rose by less than this share counts as unchanged. */
const NOISE = 0.02

/** The share of the answers that a usable model ends by itself. */
const MOSTLY = 0.9

const MOST_SENTENCES = 3

type Column = readonly [title: string, cell: (site: ReportedSite) => string | null]

/** Formats a share in whole percent. Never rounds up to 100%, which would claim that nothing was wrong. */
export const percent = (share: number): string => `${Math.min(share < 1 ? 99 : 100, Math.round(100 * share))}%`
export const decimal = (value: number): string =>
  Math.abs(value) < 1e6 && (value === 0 || Math.abs(value) >= 1e-3) ? value.toFixed(3) : value.toExponential(1)

/** Formats a share with two decimals, since one of hundreds of sites has less than 1%. */
export const finePercent = (share: number): string => `${(100 * share).toFixed(2)}%`

function exactText({ exactMatch, count }: Score): string | null {
  if (exactMatch === null) return null
  return count ? `${Math.round(exactMatch * count)}/${count} (${percent(exactMatch)})` : percent(exactMatch)
}

function change(title: string, text: (score: Score) => string | null): Column {
  return [
    title,
    ({ before, after }) => {
      const both = [before, after].map(score => score && text(score))
      return both.some(Boolean) ? both.map(each => each ?? '?').join(' -> ') : null
    },
  ]
}

export const METRICS = new Map<string, [title: string, format: (value: number) => string]>([
  // A user's loop may report its accuracy in percent already.
  ['accuracy', ['accuracy', value => (value <= 1 ? `${(100 * value).toFixed(1)}%` : decimal(value))]],
  ['tokenAccuracy', ['token accuracy', percent]],
  ['chrF', ['chrF', value => value.toFixed(1)]],
  ['ended', ['answers that end', percent]],
])

/** Formats a criterion's value as its own column does. */
const valueText = (value: number, criterion: ReportedSite['criterion']): string =>
  (METRICS.get(nameOfCriterion(criterion))?.[1] ?? decimal)(value)

export const showsExact = ({ before, after }: ReportedSite): boolean =>
  [before, after].some(score => score && isExactMatchTelling(score))

/** Returns the final loss of the shared adapter alone, with its exact match where the table shows that. */
function withoutExpertText(site: ReportedSite): string | null {
  const { loss, exactMatch = null } = site.after?.withoutExpert ?? {}
  if (loss === undefined) return null
  return `loss ${decimal(loss)}${exactMatch !== null && showsExact(site) ? `, ${percent(exactMatch)}` : ''}`
}

function metricColumn(name: string): Column {
  const [title, format] = METRICS.get(name) ?? [name, decimal]
  return change(title, ({ metrics }) => (Object.hasOwn(metrics, name) ? format(metrics[name]!) : null))
}

/** Returns a column for each metric that the sites' trainers logged in training, and that no validation has measured. */
function loggedColumns(sites: readonly ReportedSite[], validated: ReadonlySet<string>): Column[] {
  const names = new Set(sites.flatMap(({ logged = {} }) => Object.keys(logged))).difference(validated)
  return [...names]
    .slice(0, MOST_METRICS)
    .map(name => [
      `training ${name}`,
      ({ logged = {} }) => (Object.hasOwn(logged, name) ? logged[name]!.map(decimal).join(' -> ') : null),
    ])
}

/** Returns a run's report with a row for each site, and notes on what stands out. Empty columns are left out. */
export function reportTable(report: RunReport & { omitted?: number }): ReportTable {
  const { sites } = report
  const metrics = new Set(sites.flatMap(({ after }) => Object.keys(after?.metrics ?? {})))
  const [exactTitle, exact] = change('exact match', exactText)
  const nameOf = (peer: string): string => sites.find(({ id }) => id === peer)?.name ?? peer.slice(-6)
  const holdUp = report.omitted ? undefined : holdUpOf(sites.filter(({ account }) => account))
  const limits = [
    undeliveredText(sites, nameOf),
    holdUp && (holdUp.site || holdUp.isSevere) && `${holdUpText(holdUp)}.`,
  ]
  const lacksWork = sites.some(({ account }) => account && account.work < WHOLE)
  const part = areMany(sites.length) ? finePercent : percent
  const all: Column[] = [
    ['site', ({ name }) => name],
    ['examples', ({ examples }) => examples?.toString() ?? null],
    ['skipped', ({ skipped }) => skipped?.toString() ?? null],
    ['share', ({ share }) => (share === null ? null : part(share))],
    ['work in model', ({ account }) => (account && lacksWork ? percent(account.work) : null)],
    ['weight', ({ weight }) => (weight === undefined ? null : part(weight))],
    ['epsilon', ({ privacy }) => (privacy ? `${privacy.epsilon ?? 'unknown'}` : null)],
    ['validated on', site => (site.after?.count && !showsExact(site) ? `${site.after.count}` : null)],
    change('loss', ({ loss }) => (loss === null ? null : decimal(loss))),
    [
      `${nameOfCriterion(criterionOf(sites))} in best/`,
      ({ best }) =>
        best && best.loss !== null ? `${valueText(best.loss, criterionOf(sites))} at step ${best.step}` : null,
    ],
    [exactTitle, site => (showsExact(site) ? exact(site) : null)],
    ['without expert', withoutExpertText],
    ...[...metrics].slice(0, MOST_METRICS).map(metricColumn),
    ...loggedColumns(sites, metrics),
    ['late by', ({ delivery }) => (delivery?.lateSteps === undefined ? null : lateText(delivery.lateSteps))],
    ['density', ({ delivery }) => (delivery ? shareText(delivery.density) : null)],
  ]
  const columns = all.filter(([, cell]) => sites.some(site => cell(site) !== null))
  return {
    titles: columns.map(([title]) => title),
    rows: sites.map(site => columns.map(([, cell]) => cell(site) ?? '-')),
    notes: [...limits.filter(line => typeof line === 'string'), ...bestNotes(report), ...notesOf(report)],
  }
}

/**
 * Returns a sentence with the mean scores of the sites that measured both the starting and the final model, each
 * counting the same; undefined without any.
 */
export function overallText({ sites }: RunReport): string | undefined {
  const measured = sites.filter(({ before, after, otherModel }) => before && after && !otherModel)
  if (measured.length === 0) return undefined
  const overall = (title: string, of: (score: Score) => number | null | undefined, format = decimal): string[] => {
    const means = (['before', 'after'] as const).map(
      when => measured.reduce((sum, site) => sum + (of(site[when]!) ?? Number.NaN), 0) / measured.length,
    )
    return means.some(Number.isNaN) ? [] : [`${title} ${means.map(format).join(' → ')}`]
  }
  const scores = [
    ...(measured.every(showsExact) ? overall('exact match', score => score.exactMatch, percent) : []),
    ...[...new Set(['chrF', 'accuracy', nameOfCriterion(measured[0]!.criterion)])].flatMap(name =>
      overall(name, score => score.metrics[name], METRICS.get(name)?.[1]),
    ),
    ...overall('loss', score => score.loss),
  ]
  if (scores.length === 0) return undefined
  const which = measured.length < sites.length ? `${measured.length} of ${sites.length}` : sites.length
  return `From the starting model to the final one: ${scores.join(', ')}${sites.length > 1 ? ` (mean of ${which} sites)` : ''}`
}

const hasFew = ({ after }: ReportedSite): boolean => (after?.count ?? FEW) < FEW

/** Says how a site got worse; undefined if it did not. The final model's scores show that only if the run delivers it. */
export function decline(
  { before, after, criterion }: ReportedSite,
  { bestModel }: Pick<RunReport, 'bestModel'>,
): string | undefined {
  if (!before || !after || bestModel) return undefined
  if (isExactMatchTelling(before) && (after.exactMatch ?? 1) < (before.exactMatch ?? 0))
    return `exact match fell from ${exactText(before)} to ${exactText(after)}`
  const [first = Number.NaN, last = Number.NaN] = [before, after].map(score => valueIn(score, criterion ?? undefined))
  if (signOf(criterion) * (last - first) > NOISE * Math.abs(first))
    return `${worsenedText(criterion)} from ${valueText(first, criterion)} to ${valueText(last, criterion)}`
  return undefined
}

/** Says which model the run delivers, where the validation loss was clearly lower before the end. */
function bestNotes({ sites, bestModel }: RunReport): string[] {
  const losses = clearlyLowerLoss(sites)
  const criterion = criterionOf(sites)
  const rose =
    losses &&
    `The validation ${worsenedText(criterion)} from ${valueText(losses.loss, criterion)} in best/ to ${valueText(losses.finalLoss, criterion)} at the end`
  const gain = sites.some(({ best }) => best?.isStart) ? 'Training gained nothing. ' : ''
  if (bestModel)
    return [
      `${gain}${rose ?? `The validation ${nameOfCriterion(criterion)} was at its best before the end`}, so the run delivers the model in best/. The numbers after "->" are the final model's.`,
    ]
  if (!losses) return []
  const reason = isFinalMoreAccurate(sites)
    ? ', which is more accurate'
    : isLuckyStart(sites, losses)
      ? ', since chance may explain that with so little validation data'
      : ''
  return [`${rose}. The run delivers the final model${reason}.`]
}

const INCIDENT_WORDS: Record<Incident['kind'], string> = {
  restart: 'The peer was restarted',
  partition: 'Contact with another site was lost for a while',
  spike: 'The loss spiked',
  rollback: 'The organizer rolled the model back',
}

function notesOf(report: RunReport & { omitted?: number }): string[] {
  const { sites, shards, stoppedAt, stoppedBy, omitted = 0 } = report
  const about = (applies: (site: ReportedSite) => unknown, sentence: (names: string) => string): string[] =>
    sites.some(applies) ? [sentence(namesText(sites.filter(applies)))] : []
  /** Returns a sentence for each site, or one for all where a large swarm has several. */
  const each = (
    sentence: (site: ReportedSite) => string | undefined | null,
    joint: (names: string) => string,
  ): string[] => {
    const sentences = sites.flatMap(site => sentence(site) ?? [])
    return areMany(sites.length) && sentences.length > MOST_SENTENCES ? about(sentence, joint) : sentences
  }
  return [
    ...shardNotes(shards),
    ...each(
      site =>
        decline(site, report) &&
        `${site.name} ${hasFew(site) ? 'may have got' : 'got'} worse: its ${decline(site, report)}.`,
      names => `The scores got worse at ${names}.`,
    ),
    ...about(
      site => site.criterion === null,
      names =>
        `At ${names}, the script declares no criterion that validation yields, so the run delivers the final model. To get the best one, name a metric in metric_for_best_model or in ModelCheckpoint's monitor, or pass evaluate=.`,
    ),
    ...about(
      site => site.overfits,
      names => `At ${names}, the model overfits: the validation loss rose while the training loss fell.`,
    ),
    ...about(
      site => site.after?.foreignLabels,
      names =>
        `At ${names}, the model answers with labels that are never used there: check that all sites name and spell their classes alike.`,
    ),
    ...each(
      ({ name, missing }) => missing && `The model may lack the data of ${name}, which ${REASONS[missing]}.`,
      () =>
        `The model may lack the data of ${missingText(sites.flatMap(({ id, name, missing }) => (missing ? { peer: id, name, reason: missing } : [])))}.`,
    ),
    ...about(
      site => site.otherModel && site.after,
      names => `The numbers of ${names} are those of another final model.`,
    ),
    ...about(
      hasFew,
      names => `Too few validation examples at ${names} to tell a small change from chance: use ${FEW} or more.`,
    ),
    ...about(
      ({ after }) => after?.generated && (after.metrics.ended ?? 1) < MOSTLY,
      names => `At ${names}, many answers do not end: read some with \`murmur evaluate --show\`.`,
    ),
    ...each(
      ({ name, after }) =>
        after?.generated && after.generated < (after.count ?? 0)
          ? `${name} generated ${after.generated} of its ${after.count} answers for chrF${after.generated < FEW ? ', too few to rely on: run `murmur evaluate --show`' : ''}.`
          : undefined,
      names => `At ${names}, chrF covers only some of the answers.`,
    ),
    ...about(
      ({ after }) => after?.generated === 0,
      names =>
        `The answers at ${names} are long, and none were generated within this run's limits: judge them with \`murmur evaluate --show\`.`,
    ),
    ...about(
      site => site.skipped,
      () => 'Skipped examples were not trained on: `murmur data <files> --run <run.yaml>` says why.',
    ),
    ...about(
      site => site.measuredLate && site.before,
      names => `At ${names}, "before" was measured when the model was already partly trained.`,
    ),
    ...about(
      site => site.withheld,
      names => `The numbers of ${names} are not shared with other sites.`,
    ),
    ...about(
      site => !site.withheld && !site.after,
      names => `No final validation results came from ${names}.`,
    ),
    ...INCIDENTS.flatMap(kind =>
      about(
        site => site.incidents?.some(each => each.kind === kind),
        names => `${INCIDENT_WORDS[kind]} at ${names}.`,
      ),
    ),
    ...(stoppedAt === null
      ? []
      : [
          stoppedBy
            ? `The organizer ended the run${stoppedAt > 0 ? ` at ${percent(stoppedAt)}` : ''}.`
            : `The run stopped early, at ${percent(stoppedAt)}: the joint validation loss no longer improved.`,
        ]),
    ...(omitted > 0 ? [`\`murmur report\` shows ${omitted} more sites.`] : []),
  ]
}
