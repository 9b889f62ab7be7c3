import { relative } from 'node:path'
import { scanDetails } from '../../compute/data/documents/open-documents.ts'
import { shippedText } from '../../compute/data/paths/placeholders.ts'
import { type DistinctDetail, DistinctDetails } from '../../compute/data/personal/distinct-details.ts'
import { openRedactor } from '../../compute/data/personal/open-redactor.ts'
import { findTextFiles } from '../../compute/data/text-input.ts'
import { readSharing } from '../checkpoint/sharing.ts'
import { trainerFolders } from '../model/trainer-folders.ts'
import type { RunSpecification } from '../specification/schema.ts'
import type { ExposedModel } from './consent-gate.ts'
import { type SiteData, withReading } from './site-data.ts'

/** The settings that murmur fills in itself, with hashes and ids. */
const GENERATED = /^(origin|parent|ancestors|choices|sha256|router)$/
/** A choice among murmur's own words, such as an algorithm, which may be named after a person. */
const CHOICE = /^[a-z-]+$/

/**
 * Returns the personal details that a site would train on as they are. Its own rules say which it lets pass for good.
 * @param data the run's data settings; undefined if the site does not know its run yet
 * @throws MurmurError `CORPUS_MISSING`, `DATA_INVALID`
 */
export async function detailsInFiles(
  data: RunSpecification['data'] | undefined,
  { data: paths, validation, reading }: SiteData,
  signal: AbortSignal,
): Promise<DistinctDetail[]> {
  const { redaction = { replace: false } } = reading ?? {}
  if (redaction.replace || (data && data.kind !== 'text') || !paths?.some(path => path !== shippedText)) return []
  const settings = { ...(data ? withReading(data, reading) : reading), redaction }
  const { directory, cache } = trainerFolders()
  const found = await findTextFiles({ paths, validationPaths: validation, directory }, settings)
  return await scanDetails(found, settings, { directory: cache, signal })
}

/**
 * Returns the personal details in any text of a run's settings, such as its system message.
 * @throws MurmurError see `readRules`
 */
export async function detailsInSettings(run: RunSpecification, { reading }: SiteData): Promise<DistinctDetail[]> {
  const { detector } = (await openRedactor(reading?.redaction ?? { replace: false }))!
  const details = new DistinctDetails()
  const search = (value: unknown, keys: readonly string[]): void => {
    if (typeof value === 'string' && !CHOICE.test(value))
      for (const finding of detector.in(value)) details.add({ ...finding, text: value }, { path: keys.join('.') })
    else if (typeof value === 'object' && value !== null)
      for (const [key, item] of Object.entries(value)) if (!GENERATED.test(key)) search(item, [...keys, key])
  }
  search(run, [])
  return details.list()
}

/** Returns the models that these run directories hold. @throws MurmurError see `readSharing` */
export async function modelsIn(...directories: string[]): Promise<ExposedModel[]> {
  const models: ExposedModel[] = []
  for (const directory of directories) {
    const sharedWith = await readSharing(directory)
    if (sharedWith) models.push({ name: relative('.', directory) || '.', sharedWith })
  }
  return models
}
