import { answersByKind, type DetailCount } from '../../compute/data/personal/detail-counts.ts'
import { openRedactor } from '../../compute/data/personal/open-redactor.ts'
import type { TrainerConfig } from '../../compute/trainer/trainer-config.ts'
import { detailCountText, placeholdersText } from '../../core/events/personal-details.ts'
import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import { readPersonalDetails, writePersonalDetails } from './details-record.ts'

interface ScannedSite {
  directory: string
  config: TrainerConfig
  details: readonly DetailCount[] | undefined
  /** Whether the site has made steps before, in this run or one that led to it. */
  hasTrained: boolean
}

const listOfDetails = (details: readonly DetailCount[]): string =>
  details.map(({ kind, count, places }) => `${detailCountText(kind, count)} (first: ${places[0]})`).join(', ')

export const REDACT_ADVICE =
  'A model can repeat them to anyone who has or asks it: --redact trains on placeholders instead'

/**
 * Stores the counts of a site's personal details for its report, and warns of those that redaction cannot reach.
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function noteDetails(
  { directory, config: { own }, details, hasTrained }: ScannedSite,
  telemetry: Telemetry,
): Promise<void> {
  const redactor = details && (await openRedactor(own.redaction))
  if (!redactor) return
  const replaced = own.redaction!.replace
  const found = Object.fromEntries(details.map(({ kind, count }) => [kind, count]))
  // Without a record, no step is known to have trained on placeholders.
  const before = (await readPersonalDetails(directory)) ?? { found, replaced: false, trainedUnredacted: false }
  const wasExposed = !before.replaced && Object.keys({ ...before.found, ...found }).length > 0
  const trainedUnredacted = before.trainedUnredacted || (hasTrained && wasExposed)
  const answers = details.some(each => each.answers) ? answersByKind(details) : undefined
  await writePersonalDetails(directory, {
    found,
    answers,
    replaced,
    trainedUnredacted,
    namesChecked: redactor.checksNames,
  })

  const tell = (message: string): void => warn(telemetry, 'personal-details', message)
  for (const message of redactor.warnings) tell(message)
  if (replaced && trainedUnredacted)
    tell(
      'Earlier steps trained without --redact, so the model may still hold personal details. Only a new run in another directory is free of them',
    )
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
