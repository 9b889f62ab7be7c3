import { systemClock } from '../../src/core/time/clock.ts'

/** Resolves once a condition is true that nothing announces, such as a file of another process. Leaves the processor to others. */
export async function until(condition: () => Promise<boolean>): Promise<void> {
  while (!(await condition())) await systemClock.sleep(20)
}
