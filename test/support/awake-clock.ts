import { type Clock, systemClock } from '../../src/core/time/clock.ts'

/** The longest that a process takes between two looks at the clock while the machine lets it run. */
const AWAKE_MS = 100

/** Real time without that in which the machine did not let this process run: it makes nobody late. It runs up to `speed()` times as fast. */
export function awakeClock(speed = () => 1): Clock {
  const begun = systemClock.date()
  let now = 0
  let last = systemClock.now()
  const look = () => {
    const next = systemClock.now()
    now += Math.min(speed() * (next - last), AWAKE_MS)
    last = next
    return now
  }
  return {
    now: look,
    date: () => begun + Math.floor(look()),
    async sleep(ms, signal, options) {
      const end = look() + ms
      do await systemClock.sleep(Math.min(end - now, AWAKE_MS / 4) / speed(), signal, options)
      while (look() < end)
    },
    turn: () => systemClock.turn(),
  }
}
