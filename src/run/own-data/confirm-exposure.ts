import { answerNeeded } from '../../core/question.ts'
import { hasSharedFiles } from '../migrations/sharing.ts'
import { type Answers, type Exposure, itemsOf, openQuestions } from './consent-gate.ts'
import { dropPending, readConsent } from './consent-record.ts'
import type { DataRecord } from './data-record.ts'
import type { SiteData } from './site-data.ts'

interface ConfirmInit extends Answers, Pick<DataRecord, 'fingerprint'> {
  /**
   * Whether a service repeats this command for every round. Its `--no-redact` was an answer only the first time, and
   * its operator agrees to more with `murmur accept`.
   */
  isUnattended?: boolean | undefined
}

/** The item which says that `--no-redact` has been given in a directory. */
const KEPT_DETAILS = 'kept details'

/** Fills in `keepsDetails`. Call it before a directory's stored choice is merged in, which answers nothing new. */
export const withOwnAnswer = <Init extends Answers & Pick<SiteData, 'reading'>>(init: Init): Init => ({
  ...init,
  keepsDetails: init.keepsDetails ?? init.reading?.redaction?.replace === false,
})

/**
 * Asks all questions that are open about a start in this directory, before anything is sent.
 * @returns a function that stores the answers; call it once the directory is open
 * @throws MurmurError `ANSWER_NEEDED`, `RECORD_INVALID`, `FORMAT_TOO_NEW`, `STORAGE_FAILED`
 */
export async function confirmExposure(
  directory: string,
  exposure: Exposure,
  init: ConfirmInit,
): Promise<() => Promise<void>> {
  const record = await readConsent(directory)
  const { audience, inFiles = [] } = exposure
  const fileItems = itemsOf({ audience, inFiles })
  // Users repeat their commands, so a flag that has answered before covers only what a question has shown since.
  const isRepeated = init.isUnattended ? record.isStored : record.has(KEPT_DETAILS)
  const wereShown = !init.isUnattended && fileItems.every(item => record.has(item) || record.wasShown(item))
  const keepsDetails = init.keepsDetails && (!isRepeated || wereShown)
  const isOutAlready = !record.isStored && inFiles.length > 0 && (await hasSharedFiles(directory, init.fingerprint))
  const asked = isOutAlready ? { ...exposure, inFiles: [] } : exposure
  const questions = openQuestions(asked, { ...init, keepsDetails, wasAgreed: record.has })
  const ofFiles = questions.find(({ flag }) => flag === '--redact')
  if (ofFiles && isRepeated) await record.propose(fileItems, ofFiles.situation)
  if (ofFiles && isRepeated && init.keepsDetails && !init.isUnattended)
    ofFiles.situation += ' The earlier --no-redact does not cover them, but the next one will.'
  if (ofFiles && isRepeated && init.isUnattended) {
    ofFiles.situation += ` The earlier answer does not cover them, but \`murmur accept ${directory}\` does.`
    delete ofFiles.otherwise
  }
  if (questions.length > 0) throw answerNeeded(...questions)
  return async () => {
    await dropPending(directory)
    // An answer that has met no detail is stored too, or else a repeated flag would cover the first ones to come.
    const items = [...itemsOf(exposure), ...(keepsDetails ? [KEPT_DETAILS] : [])].filter(item => !record.has(item))
    if (items.length > 0) await record.agree(items)
  }
}
