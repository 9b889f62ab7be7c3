import { duration } from '../format.ts'
import { Refused } from './answering-model.ts'

/** What the visitor can do about a problem. */
export type Way = 'again' | 'leave-out-earlier' | 'continue-end' | 'edit' | 'give-key'

export interface Problem {
  readonly text: string
  readonly way: Way
  /** Set once the problem has passed, and only the way on is left. */
  readonly hasPassed?: true
}

/** Whether an error means that the server has gone or is going, which may pass by itself. */
export const isGone = (error: unknown): boolean => !(error instanceof Refused) || error.code === 'stopping'

/**
 * Turns any error into one clear line for the visitor.
 * @param tooLong the remedy to offer for a prompt that is too long
 */
export function problemOf(error: unknown, tooLong: Way): Problem {
  if (!(error instanceof Refused)) {
    return { text: 'The server does not answer. What was written stays here.', way: 'again' }
  }
  if (error.status === 401)
    return { text: 'This browser no longer has the key. Paste it, or the link that murmur printed.', way: 'give-key' }
  if (error.code === 'context_length_exceeded') return { text: error.message, way: tooLong }
  if (error.status !== 429) return { text: error.message, way: 'again' }
  const { retryAfter } = error
  const when = retryAfter === undefined ? '' : ` Try again in ${duration(retryAfter * 1000)}.`
  return { text: `Too many requests are waiting.${when}`, way: 'again' }
}
