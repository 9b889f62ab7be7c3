import { answersByKind, type DetailCount } from '../../compute/data/personal/detail-counts.ts'
import { openRedactor } from '../../compute/data/personal/open-redactor.ts'
import type { TrainerConfig } from '../../compute/trainer/trainer-config.ts'
import { detailCountText, placeholdersText } from '../../core/events/personal-details.ts'
import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import { lineageOf } from '../checkpoint/ancestors.ts'
import { runId } from '../specification/run-id.ts'
import { MOST_ANCESTORS, type RunSpecification } from '../specification/schema.ts'
import { type DetailsRecord, readPersonalDetails, writePersonalDetails } from './details-record.ts'

interface ScannedSite {
  directory: string
  specification: RunSpecification
  config: TrainerConfig
  details: readonly DetailCount[] | undefined
  /** The steps that this run's model has made before. */
  steps: number
  /** Whether this start has taken the directory over from an earlier run. */
  continues: boolean
}

const listOfDetails = (details: readonly DetailCount[]): string =>
  details.map(({ kind, count, places }) => `${detailCountText(kind, count)} (first: ${places[0]})`).join(', ')

export const REDACT_ADVICE =
  'A model can repeat them to anyone who has or asks it: --redact trains on placeholders instead'

/**
 * Stores the counts of a site's personal details for its report, and warns of those that redaction cannot reach.
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function noteDetails(site: ScannedSite, telemetry: Telemetry): Promise<void> {
  const { directory, specification, details } = site
  const { own } = site.config
  const redactor = details && (await openRedactor(own.redaction))
  if (!redactor) return
  const replaced = own.redaction!.replace
  const found = Object.fromEntries(details.map(({ kind, count }) => [kind, count]))
  // Without a record, no step is known to have trained on placeholders.
  const before = (await readPersonalDetails(directory)) ?? { found, replaced: false, trainedUnredacted: false }
  const unredacted = unredactedRuns(before, found, site)
  const run = runId(specification)
  const trainedUnredacted = unredacted.has(run)
  const answers = details.some(each => each.answers) ? answersByKind(details) : undefined
  await writePersonalDetails(directory, {
    found,
    answers,
    replaced,
    trainedUnredacted,
    namesChecked: redactor.checksNames,
    runs: { last: run, unredacted: [...unredacted] },
  })

  const tell = (message: string): void => warn(telemetry, 'personal-details', message)
  for (const message of redactor.warnings) tell(message)
  if (replaced && trainedUnredacted)
    tell(
      'Earlier steps trained without --redact, so the model may still hold personal details. Only a model that begins with --start-over, or in another directory, is free of them',
    )
}

/** Returns the ids of the runs whose models may have learned this site's details, the present one included. */
function unredactedRuns(
  before: Omit<DetailsRecord, 'namesChecked'>,
  found: DetailsRecord['found'],
  { specification, steps, continues }: ScannedSite,
): Set<string> {
  const run = runId(specification)
  const lineage = lineageOf(specification)
  const wasExposed = !before.replaced && Object.keys({ ...before.found, ...found }).length > 0
  const runs = new Set(before.runs?.unredacted)
  // A record that names no run may be of any earlier one.
  const recorded = before.runs ? [before.runs.last] : continues ? lineage : [run, ...lineage]
  for (const id of recorded) if (before.trainedUnredacted || (wasExposed && (id !== run || steps > 0))) runs.add(id)
  const ancestors = specification.origin?.descent ?? lineage
  // A run names only its nearest ancestors, and this site may have missed them all.
  const isUnknown = ancestors.length >= MOST_ANCESTORS && !recorded.some(id => id === run || ancestors.includes(id))
  if (ancestors.some(id => runs.has(id)) || (isUnknown && runs.size > 0)) runs.add(run)
  return runs
}

/**
 * Returns a message that says what was redacted, as the user may have asked for that only at an earlier start. Returns
 * undefined if the site replaces nothing.
 */
export async function replacedText(directory: string, details: ScannedSite['details']): Promise<string | undefined> {
  if (!details || !(await readPersonalDetails(directory))?.replaced) return undefined
  if (details.length === 0) return 'Found nothing to redact'
  const inAnswers = placeholdersText({ answers: answersByKind(details), replaced: true })
  return `Replaced by placeholders: ${listOfDetails(details)}${inAnswers ? `\n${inAnswers}` : ''}`
}
