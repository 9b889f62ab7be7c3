import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Clock } from '../../src/core/time/clock.ts'
import { virtualClock } from './virtual-clock.ts'

/**
 * Time that passes with the turns of the event loop, as long as somebody sleeps: before a deadline, work within one process gets as many
 * of them on a busy machine as on an idle one.
 */
export function turnClock(): Clock {
  const clock = virtualClock(1)
  let sleepers = 0
  let isPassing = false
  const pass = async () => {
    isPassing = true
    while (sleepers > 0) await clock.advance(1)
    isPassing = false
  }
  return {
    now: () => clock.now(),
    date: () => clock.date(),
    turn: () => nextTurn(),
    sleep(ms, signal) {
      sleepers += 1
      if (!isPassing) void pass()
      return clock.sleep(ms, signal).finally(() => {
        sleepers -= 1
      })
    },
  }
}
