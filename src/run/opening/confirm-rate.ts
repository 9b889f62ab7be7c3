import { answerNeeded } from '../../core/question.ts'
import { readRequest } from '../checkpoint/stored-request.ts'
import type { StoredRound } from '../checkpoint/stored-rounds.ts'
import { hasClearGain } from '../records/clear-gain.ts'
import { readReport } from '../records/report-files.ts'
import type { Request } from '../specification/request.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { settingAt } from '../specification/unset-keys.ts'

// Users mostly change the learning rate because the last run went badly. Its model may then be ruined, and no sound
// rate brings that back.

export interface RateRequest {
  asked: RunSpecification
  /** Whether the user wrote the learning rate. A default one also changes with the run's length. @default false */
  isRateNamed?: boolean | undefined
}

export const namesRate = (request: Request | undefined): boolean =>
  settingAt(request, 'optimizer.learningRate') !== undefined

/**
 * Whether the user asks for another learning rate than a round had, and its report shows no clear gain.
 * @throws MurmurError `RECORD_INVALID`, `FORMAT_TOO_NEW`, `STORAGE_FAILED`
 */
export async function isDoubtful(round: StoredRound, { asked, isRateNamed }: RateRequest): Promise<boolean> {
  const { model, optimizer } = round.specification
  // A user's own loop has its rate in the script.
  if (model.kind === 'external' || optimizer.learningRate === asked.optimizer.learningRate) return false
  if (!isRateNamed && !namesRate(await readRequest(round))) return false
  // A damaged report shows no gain either.
  const report = await readReport(round.directory).catch(() => undefined)
  return !(report && report.model === round.model && hasClearGain(report.sites))
}

/** Returns the question whether to go on from a doubtful round. */
export function rateQuestion({ round, specification }: StoredRound, asked: RunSpecification): Error {
  return answerNeeded({
    situation: `The learning rate changes from ${specification.optimizer.learningRate} to ${asked.optimizer.learningRate}, and round ${round} has shown no clear gain in exact match, chrF or accuracy. If its rate has ruined the model, going on will not repair that.`,
    question: 'Begin again from the untrained model, and keep the last one only on disk?',
    flag: '--start-over',
    otherwise: '--no-start-over',
  })
}
