import { type Context, createContext, Script } from 'node:vm'

const call = new Script('task()')
/** The context is reused, because creating one takes longer than rendering a conversation. */
let context: Context | undefined
let isRunning = false

/**
 * Runs untrusted code that may never end, for at most `ms`. A nested call is bound only by the outer call's deadline.
 * @throws Error when the time is over
 */
export function runWithin<T>(ms: number, task: () => T): T {
  if (isRunning) return task()
  context ??= createContext()
  context.task = task
  isRunning = true
  try {
    return call.runInContext(context, { timeout: ms })
  } finally {
    isRunning = false
  }
}
