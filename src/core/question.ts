import { isErrorCode, MurmurError } from './errors.ts'

/** Something that only the user can decide, and that must be decided before any harm is done. */
export interface Question {
  /** What was found, and what going on would mean, in full sentences. */
  situation: string
  /** A question that "yes" answers, such as `Train on with the new text?`. */
  question: string
  /** The flag that says yes, such as `--migrate`. */
  flag: string
}

/**
 * Returns the error that stops a command to ask. At a terminal the command line asks, and repeats the command with the
 * flag. So throw it before anything is changed or sent, and let the run directory remember the answer.
 */
export function answerNeeded({ situation, question, flag }: Question): MurmurError {
  return new MurmurError({
    code: 'ANSWER_NEEDED',
    message: `${situation} ${question} If so, add ${flag}`,
    details: { situation, question, flag },
  })
}

export function questionOf(error: unknown): Question | undefined {
  return isErrorCode(error, 'ANSWER_NEEDED') ? (error.details as unknown as Question) : undefined
}
