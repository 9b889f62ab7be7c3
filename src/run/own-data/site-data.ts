import type { ReadSettings } from '../../compute/data/files/data-file.ts'
import { ANSWER_KEYS } from '../../compute/data/files/read-settings.ts'
import { mergeFields } from '../../compute/data/files/record-schema.ts'
import { placeholderContent } from '../../compute/data/paths/placeholders.ts'
import type { Redaction } from '../../compute/data/personal/redaction.ts'
import type { RunSpecification } from '../specification/schema.ts'

/** The files that a site's own user named for a run. Other members learn none of this. */
export interface SiteData {
  data?: readonly string[] | undefined
  validation?: readonly string[] | undefined
  /** The file of a custom model. */
  model?: string | undefined
  /** How this site reads its files, where that differs from the run's settings. */
  reading?: ReadSettings | undefined
}

/** Returns the run's data settings as they apply at one site. */
export function withReading<Data extends RunSpecification['data']>(data: Data, reading: ReadSettings = {}): Data {
  const given = Object.entries(reading).filter(([, value]) => value !== undefined)
  if (data.kind !== 'text') return reading.maxSkipped === undefined ? data : { ...data, maxSkipped: reading.maxSkipped }
  const fields = mergeFields(data.fields, reading.fields)
  return { ...data, ...Object.fromEntries(given), ...(fields && { fields }) }
}

/** Returns the site's answers to questions about its files, from settings that may hold some. */
export function answersIn(settings: object = {}): Pick<ReadSettings, (typeof ANSWER_KEYS)[number]> {
  return Object.fromEntries(Object.entries(settings).filter(([key, value]) => isAnswer(key) && value !== undefined))
}

export const isAnswer = (key: string): boolean => ANSWER_KEYS.some(each => each === key)

/**
 * Fills in `trainLabels`, since whoever fine-tunes on labelled texts wants the labels. That default stays out of the
 * specification, whose id it would change.
 */
export function withLabelDefault({ base, data }: RunSpecification, own: SiteData): SiteData {
  if (data.kind !== 'text' || !base) return own
  const trainLabels = data.trainLabels ?? placeholderContent(data.paths) !== 'documents'
  return { ...own, reading: { ...own.reading, trainLabels } }
}

/**
 * Merges the files that the user names with those of an earlier start; the given ones have priority. Validation files
 * belong to the data that they were named with.
 */
export function withRemembered(given: SiteData, remembered: SiteData): SiteData {
  const fields = mergeFields(remembered.reading?.fields, given.reading?.fields)
  const redaction = mergeRedaction(given.reading?.redaction, remembered.reading?.redaction)
  return {
    data: given.data ?? remembered.data,
    validation: given.validation ?? (given.data ? undefined : remembered.validation),
    model: given.model ?? remembered.model,
    reading: { ...remembered.reading, ...given.reading, ...(fields && { fields }), ...(redaction && { redaction }) },
  }
}

/** Merges two redactions so that a bare `--redact` does not drop the names of the last start. `--no-redact` does. */
function mergeRedaction(given: Redaction | undefined, remembered: Redaction | undefined): Redaction | undefined {
  if (!given?.replace || !remembered) return given ?? remembered
  return { replace: true, names: given.names ?? remembered.names, rules: given.rules ?? remembered.rules }
}
