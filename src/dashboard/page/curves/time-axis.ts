const SECOND = 1000
const MINUTE = 60 * SECOND
const HOUR = 60 * MINUTE
const DAY = 24 * HOUR

/** Milliseconds between the ticks of a time axis, the least that leaves room for their labels. */
export const timeSteps: readonly number[] = [
  ...[1, 2, 5, 10, 20, 30].map(n => n * SECOND),
  ...[1, 2, 5, 10, 20, 30].map(n => n * MINUTE),
  ...[1, 2, 4, 6, 12].map(n => n * HOUR),
  ...[1, 2, 5, 10, 30, 100].map(n => n * DAY),
]

/**
 * The round moments between two others, in the reader's time zone.
 * @param step one of `timeSteps`
 */
export function timeTicks(from: number, to: number, step: number): number[] {
  const zone = -new Date(from).getTimezoneOffset() * MINUTE
  const first = Math.ceil((from + zone) / step) * step - zone
  return Array.from({ length: Math.max(0, Math.floor((to - first) / step) + 1) }, (_, i) => first + i * step)
}

/**
 * Labels ticks as 14:03:20 where less than a minute lies between them, or else as 14:03, and with the date at midnight.
 */
export function timeLabels(ticks: readonly number[], step: number): string[] {
  return ticks.map(tick => {
    const date = new Date(tick)
    const midnight = date.getHours() + date.getMinutes() + date.getSeconds() === 0
    if (midnight && step >= HOUR) return date.toLocaleDateString('en-GB', { day: 'numeric', month: 'short' })
    return date.toLocaleTimeString('en-GB').slice(0, step < MINUTE ? 8 : 5)
  })
}
