import { MurmurError } from '../core/errors.ts'

/** One line on what is wrong with a model's files. `problem` says what was expected and what was found. */
export function invalidModel(path: string, problem: string, cause?: unknown): MurmurError {
  return new MurmurError({
    code: 'CHECKPOINT_INVALID',
    message: `The model ${path} cannot be used: ${problem}`,
    details: { path, problem },
    cause,
  })
}
