import type { JudgeAnswers } from '../../peer/training/report/scorecard.ts'

/** Judges no answers, because a page has no model files from which to open a second copy of the base. */
export const answerJudge = (): JudgeAnswers => async () => []
