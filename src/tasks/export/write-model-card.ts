import { writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { stringify } from 'yaml'
import type { PrivacyGuarantee, ReportedSite, RunReport, Score } from '../../core/events/run-report.ts'
import { storageError } from '../../core/files/storage.ts'
import { version } from '../../core/version.ts'
import { shareableReport } from '../../peer/disclosure/disclosure.ts'
import { hashOfModel } from '../../peer/training/report/scorecard.ts'
import { hubNameOf } from '../../pretrained/locate-model.ts'
import type { StagedFiles } from '../../pretrained/staged-files.ts'
import type { OpenedCheckpoint } from '../../run/checkpoint/open-checkpoint.ts'
import { algorithmsOf } from '../../run/migrations/masked-run.ts'
import { clearlyLowerLoss, criterionOf } from '../../run/records/best-scores.ts'
import { lostSitesOf } from '../../run/records/lost-sites.ts'
import { openReportStore, readReport } from '../../run/records/report-files.ts'
import { decimal, decline, reportTable } from '../../run/records/report-table.ts'
import { runFeatures } from '../../run/specification/run-features.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { runFacts } from '../facts/run-facts.ts'
import { readProtection } from '../facts/site-protection.ts'
import { guaranteeText, maskingText } from '../facts/statement.ts'

const plain = (text: string): string => text.replace(/\p{C}/gu, ' ').replace(/[\\`*_[\]<|&~$#]/g, '\\$&')

const markdownTable = (titles: readonly string[], rows: readonly (readonly string[])[]): string =>
  [titles, titles.map(() => '---'), ...rows].map(cells => `| ${cells.map(plain).join(' | ')} |`).join('\n')

const sum = (values: readonly (number | null)[]): number => values.reduce<number>((all, each) => all + (each ?? 0), 0)

/**
 * Writes the model card, the README.md that the Hugging Face Hub shows.
 * @returns the file's path
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function writeModelCard(
  folder: string,
  { path, specification, state, expert }: OpenedCheckpoint,
  { siteNames, warn }: { siteNames: boolean; warn(message: string): void },
  staged: StagedFiles,
): Promise<string> {
  const directory = join(dirname(path), '..')
  const found = await readReport(directory).catch(({ message }: Error) => warn(message))
  // The hash of a split model is made of its shards' hashes, so only the run's result can tell it.
  const { result } = state.progress ?? {}
  const model = result?.shards ? result.model : hashOfModel(state.parameters)
  // The best model is an earlier state of the run, so the privacy guarantee of the whole run covers it.
  const isBest =
    found?.model !== model &&
    state.progress?.scored?.model === model &&
    Boolean(found && (await openReportStore(directory, state.runId)).report)
  const report = found && (found.model === model || isBest) ? shareableReport(found) : undefined
  const header = {
    library_name: 'transformers',
    pipeline_tag: 'text-generation',
    base_model: hubNameOf(specification.base?.file ?? '')?.repository,
    tags: ['murmuration', ...(report && report.sites.length > 1 ? ['federated-learning'] : [])],
  }
  const totals = report
    ? [
        ['Sites', `${report.sites.length}`],
        ['Training examples', `${sum(report.sites.map(({ examples }) => examples)) || 'unknown'}`],
        ['Steps of all sites', `${sum(report.sites.map(({ steps }) => steps))}`],
      ]
    : [['Steps', `${state.step}`]]
  const { length: lost } = await lostSitesOf({ path, state })
  const paragraphs = [
    `---\n${stringify(header)}---`,
    `# ${plain(specification.name)}`,
    `Exported with Murmuration ${version()}.${specification.base ? ' The adapter is merged into the weights, and is also in `adapter/` for PEFT.' : ''}`,
    ...(runFeatures(specification).siteExperts ? [expertText(expert !== undefined)] : []),
    ...(report && isBest ? [bestText(report, model, state)] : []),
    ...(lost > 0
      ? [`**The run lost ${lost === 1 ? 'a site' : `${lost} sites`}, whose data this model may lack.**`]
      : []),
    '## Training',
    markdownTable(
      ['Setting', 'Value'],
      [...runFacts(specification, await algorithmsOf(directory, specification)), ...totals],
    ),
    '## Data protection',
    markdownTable(['Measure', 'Value'], await protection(directory, specification, report, warn)),
    '## Evaluation',
    ...(report ? evaluation(report, siteNames) : ['There is no report for this checkpoint.']),
  ]
  const file = join(folder, 'README.md')
  const text = `${paragraphs.join('\n\n')}\n`
  await staged
    .write(file, temporary => writeFile(temporary, text, { flush: true }))
    .catch((error: unknown) => {
      throw storageError('write', file, error)
    })
  return file
}

const expertText = (isIncluded: boolean): string =>
  `Each site trained an expert of its own beside the shared adapter, and scored the model with it. This export holds ${isIncluded ? "the shared adapter and one site's expert" : 'only the shared adapter, so only scores "without expert" are its own'}.`

function bestText({ sites }: RunReport, model: string, { step, progress }: OpenedCheckpoint['state']): string {
  const which = progress?.scored?.isStart ? 'the model that the run began with' : `the model of step ${step}`
  const losses = clearlyLowerLoss(sites.filter(({ best }) => best?.model === model))
  const criterion = criterionOf(sites)
  const figures = losses ? `: ${decimal(losses.loss)}, against ${decimal(losses.finalLoss)} at the end` : ''
  return `This is ${which}, which had the run's ${criterion?.isHigherBetter ? 'highest' : 'lowest'} validation ${criterion?.name ?? 'loss'}${figures}. The totals and the privacy guarantee below are those of the whole run, and the numbers after training are the final model's.`
}

/** Returns the card's rows on data protection. Without a report, they can speak only of the exporting site. */
async function protection(
  directory: string,
  run: RunSpecification,
  report: RunReport | undefined,
  warn: (message: string) => void,
): Promise<string[][]> {
  const own = await readProtection(directory, run, report).catch(({ message }: Error) => warn(message))
  const masking = ['Secure aggregation', maskingText(own ? own.masked : Boolean(runFeatures(run).secure))]
  const all = report?.sites.flatMap(
    ({ id, privacy }) => privacy ?? (own && id === own.id && own.privacy ? own.privacy : []),
  )
  const weakest = (key: keyof PrivacyGuarantee): number | null =>
    all?.every(each => each[key] !== null) ? Math.max(...all.map(each => each[key]!)) : null
  let privacy = report ? 'No site reported any.' : 'Unknown for this checkpoint.'
  if (report && all?.length)
    privacy = `Reported by ${all.length} of ${report.sites.length} sites, for their own training examples. The weakest: ${guaranteeText({ epsilon: weakest('epsilon'), delta: weakest('delta') })}.`
  else if (own?.privacy) privacy = `At the exporting site: ${guaranteeText(own.privacy)}. Unknown for other sites.`
  return [masking, ['Differential privacy', privacy]]
}

function evaluation(report: RunReport, siteNames: boolean): string[] {
  const { sites } = report
  const measured = sites.filter(({ before, after, otherModel }) => before && after && !otherModel)
  if (measured.length === 0) return ['No site shared results of before and after the training.']
  const total: ReportedSite = {
    ...measured[0]!,
    name: 'total',
    examples: sum(measured.map(({ examples }) => examples)) || null,
    share: null,
    delivery: undefined,
    privacy: undefined,
    best: undefined,
    criterion: undefined,
    skipped: sum(measured.map(({ skipped = 0 }) => skipped)) || undefined,
    before: pooled(measured.map(({ before }) => before!)),
    after: pooled(measured.map(({ after }) => after!)),
  }
  const { titles, rows } = reportTable({ ...report, sites: [...(siteNames ? sites : []), total] })
  const caveats = {
    'Sites that got worse': measured.filter(site => decline(site, report)),
    'Sites whose data the model may lack': sites.filter(({ missing }) => missing),
    'Sites that measured "before" on a partly trained model': measured.filter(({ measuredLate }) => measuredLate),
  }
  return [
    `Before -> after training, on the validation data of ${measured.length} of ${sites.length} sites, as they reported it.`,
    markdownTable(titles, rows),
    ...Object.entries(caveats).flatMap(([caveat, { length }]) => (length > 0 ? `${caveat}: ${length}.` : [])),
  ]
}

const sharedScore = ({ withoutExpert, count }: Score): Score => ({ ...withoutExpert!, count, metrics: {} })

/** Averages the sites' scores, weighted by their counts if all sites have reported one. */
function pooled(scores: readonly Score[]): Score {
  const isCounted = scores.every(({ count }) => count)
  const weights = scores.map(({ count }) => (isCounted ? count! : 1))
  const mean = (key: 'loss' | 'exactMatch'): number =>
    sum(scores.map((score, i) => score[key]! * weights[i]!)) / sum(weights)
  const exactMatch = scores.every(score => score.exactMatch !== null) ? mean('exactMatch') : null
  const alone = scores.every(({ withoutExpert }) => withoutExpert) && pooled(scores.map(sharedScore))
  const total = {
    loss: scores.every(({ loss }) => loss !== null) ? mean('loss') : null,
    exactMatch,
    count: isCounted ? sum(weights) : null,
    metrics: {},
    ...(alone && { withoutExpert: { loss: alone.loss!, exactMatch: alone.exactMatch } }),
  }
  if (scores.some(({ generated }) => generated === undefined)) return total
  // Metrics of generated answers need all sites: a mean over some could not be compared with one over others.
  if (!scores.every(({ generated }) => generated)) return { ...total, generated: 0 }
  const metric = (name: string): number =>
    sum(scores.map(({ metrics }, i) => (metrics[name] ?? 0) * weights[i]!)) / sum(weights)
  const generated = sum(scores.map(score => score.generated!))
  return { ...total, generated, metrics: { chrF: metric('chrF'), ended: metric('ended') } }
}
