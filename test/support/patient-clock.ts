import { systemClock } from '../../src/core/time/clock.ts'

/**
 * Makes the waits of this process ten times as long. A peer that leaves has ten seconds for its last checkpoint, because somebody waits at the
 * terminal; a busy machine may take longer. Only for tests in which nothing waits for time to pass.
 */
export function waitLonger(): void {
  const { sleep } = systemClock
  systemClock.sleep = (ms, signal) => sleep(10 * ms, signal)
}
