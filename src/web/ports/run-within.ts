/** Runs a task without a deadline, because browsers cannot interrupt it: only closing the page does. */
export function runWithin<T>(_ms: number, task: () => T): T {
  return task()
}
