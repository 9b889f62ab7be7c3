import { MurmurError } from '../core/errors.ts'

/** Returns the error for a model whose files are unusable. `problem` says what was expected and what was found. */
export function invalidModel(path: string, problem: string, cause?: unknown): MurmurError {
  return new MurmurError({
    code: 'CHECKPOINT_INVALID',
    message: `The model ${path} cannot be used: ${problem}`,
    details: { path, problem },
    cause,
  })
}
