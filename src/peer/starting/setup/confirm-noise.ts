import type { PrivacyOptions } from '../../../compute/privacy/privacy-settings.ts'
import { answerNeeded } from '../../../core/question.ts'

/**
 * Asks before a site begins to spend its privacy budget on a run that will learn little: no later run gets it back.
 * @param warning what the trainer has found wrong with the noise, if anything
 * @throws MurmurError `ANSWER_NEEDED`
 */
export function confirmNoise(warning: string | undefined, privacy: PrivacyOptions | undefined): void {
  if (!warning || privacy?.signal === 0) return
  const settings = Object.entries({ ...privacy, signal: 0 }).filter(([, value]) => value !== undefined)
  throw answerNeeded({
    situation: `${warning}.`,
    question: 'Spend the privacy budget all the same?',
    flag: `--privacy ${settings.map(pair => pair.join('=')).join(',')}`,
  })
}
