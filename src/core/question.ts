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
 * Returns the error that stops a command to ask. At a terminal the command line asks, and repeats the command with the
 * flag. So throw it before anything is changed or sent, and let the run directory remember the answer.
 */
export function answerNeeded(asked: Question): MurmurError {
  const { situation, question, flag, otherwise } = asked
  return new MurmurError({
    code: 'ANSWER_NEEDED',
    message: `${situation} ${question} If so, add ${flag}${otherwise ? `; if not, add ${otherwise}` : ''}`,
    details: { ...asked },
  })
}

export function questionOf(error: unknown): Question | undefined {
  return isErrorCode(error, 'ANSWER_NEEDED') ? (error.details as unknown as Question) : undefined
}
