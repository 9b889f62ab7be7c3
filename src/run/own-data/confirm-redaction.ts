import { scanDetails } from '../../compute/data/documents/open-documents.ts'
import { shippedText } from '../../compute/data/paths/placeholders.ts'
import { findTextFiles } from '../../compute/data/text-input.ts'
import { isPersonal } from '../../core/events/personal-details.ts'
import { answerNeeded } from '../../core/question.ts'
import { trainerFolders } from '../model/trainer-folders.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { listOfDetails } from './note-details.ts'
import { type SiteData, withReading } from './site-data.ts'

/**
 * Asks a site that is about to share a model whether to redact, if its text holds personal details and it has not
 * chosen yet. Clean data records no choice, so the files of each later start are searched again.
 * @param data the run's data settings; undefined if the site does not know its run yet
 * @throws MurmurError `ANSWER_NEEDED`, `CORPUS_MISSING`, `DATA_INVALID`
 */
export async function confirmRedaction(
  data: RunSpecification['data'] | undefined,
  { data: paths, validation, reading }: SiteData,
  signal: AbortSignal,
): Promise<void> {
  if (reading?.redaction || (data && data.kind !== 'text') || !paths?.some(path => path !== shippedText)) return
  const settings = { ...(data ? withReading(data, reading) : reading), redaction: { replace: false } }
  const { directory, cache } = trainerFolders()
  const found = await findTextFiles({ paths, validationPaths: validation, directory }, settings)
  const details = await scanDetails(found, settings, { directory: cache, signal })
  const personal = details.filter(({ kind }) => isPersonal(kind))
  if (personal.length === 0) return
  throw answerNeeded({
    situation: `This site's data holds personal details: ${listOfDetails(personal)}. The model can repeat them to every site that gets it.`,
    question: 'Train on placeholders instead?',
    flag: '--redact',
    otherwise: '--no-redact',
  })
}
