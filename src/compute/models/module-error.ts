import { MurmurError, messageOf } from '../../core/errors.ts'

export function moduleError(file: string, problem: string, cause?: unknown, kind = 'model'): MurmurError {
  const message = `The ${kind} ${file}: ${problem.replaceAll(/\s+/g, ' ')}`
  return new MurmurError({ code: 'MODEL_INVALID', message, details: { file }, cause })
}

/** Runs `task`, which calls an export of a user's model file, and names that export in any error. */
export function callExport<T>(file: string, name: string, task: () => T): T {
  try {
    return task()
  } catch (error) {
    if (error instanceof MurmurError || isMissingKernel(error)) throw error
    throw moduleError(file, `\`${name}\` failed: ${messageOf(error)}`, error)
  }
}

/** Whether tfjs reports a missing kernel or gradient. The engine converts these errors (engine/trace.ts). */
function isMissingKernel(error: unknown): boolean {
  return error instanceof Error && /kernel '\w+'|gradient function not found/i.test(error.message)
}

/**
 * Returns the function that a module exports under a name, if any.
 * @throws MurmurError `MODEL_INVALID` if the module exports something else under that name
 */
export function optionalFunction<T>(
  exports: Readonly<Record<string, unknown>>,
  name: string,
  file: string,
): T | undefined {
  const value = exports[name]
  if (value === undefined || typeof value === 'function') return value as T | undefined
  throw moduleError(file, `expected \`${name}\` to be a function, got ${typeof value}`)
}
