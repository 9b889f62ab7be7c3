import { type Context, createContext, Script } from 'node:vm'

const call = new Script('task()')
/** Reused: a new context takes longer than rendering a conversation. */
let context: Context | undefined

/** Runs code of others that may never end. @throws Error when the time is over */
export function runWithin<T>(ms: number, task: () => T): T {
  context ??= createContext()
  context.task = task
  return call.runInContext(context, { timeout: ms })
}
