import type { Problem } from '../../core/settings/problems.ts'

/** Says what to do about `data.reader`, which release 0.9.0 took, and which only stored runs may still have. */
export function withRemovalAdvice(problem: Problem): Problem {
  if (problem.path.join('.') !== 'data.reader') return problem
  const message = '`data.reader` is no longer a setting: remove it, and preview the text with `murmur data`'
  return { ...problem, message, suggestion: undefined }
}
