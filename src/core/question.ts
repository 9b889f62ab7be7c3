import { isErrorCode, MurmurError } from './errors.ts'

/** Something that only the user can decide, and that must be decided before any harm is done. */
export interface Question {
  /** What was found, and what going on would mean, in full sentences. */
  situation: string
  /** A question that "yes" answers, such as `Train on with the new text?`. */
  question: string
  /** The flag that says yes, such as `--migrate`. Its value follows the first space, as in `--round 2`. */
  flag: string
  /** The flag that says no, if there are two ways on, such as `--no-redact`. Without it, "no" ends the command. */
  otherwise?: string
}

/**
 * Returns the error that stops a command to ask. At a terminal the command line asks each question, and repeats the command
 * with their flags. So throw it before anything is changed or sent, and let the run directory remember the answers.
 */
export function answerNeeded(...questions: Question[]): MurmurError {
  const lines = questions.map(
    ({ situation, question, flag, otherwise }) =>
      `${situation} ${question} If so, add ${flag}${otherwise ? `; if not, add ${otherwise}` : ''}`,
  )
  const [first, ...more] = questions
  return new MurmurError({
    code: 'ANSWER_NEEDED',
    message: lines.join('. '),
    details: { ...first, ...(more.length > 0 && { more }) },
  })
}

/** Returns the questions of an error, which are none unless it is `ANSWER_NEEDED`. */
export function questionsOf(error: unknown): Question[] {
  if (!isErrorCode(error, 'ANSWER_NEEDED')) return []
  const { more = [], ...first } = error.details as unknown as Question & { more?: Question[] }
  return [first, ...more]
}
