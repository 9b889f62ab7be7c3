import type { JudgeAnswers } from '../../peer/training/report/scorecard.ts'

/** A page has no model files from which to open a second copy of the base. */
export const answerJudge = (): JudgeAnswers => async () => []
