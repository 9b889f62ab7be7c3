import { type Context, createContext, Script } from 'node:vm'

const call = new Script('task()')
/** Reused: a new context takes longer than rendering a conversation. */
let context: Context | undefined
let isRunning = false

/** Runs code of others that may never end. Within another call, that one's deadline applies. @throws Error when the time is over */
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
