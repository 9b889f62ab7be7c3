/** How numbers are written on the pages, and where a terminal shows the same figures. What is unknown is a dash. */

export const NONE = '–'

type Maybe = number | null | undefined

function isNumber(value: Maybe): value is number {
  return value !== null && value !== undefined && Number.isFinite(value)
}

/** Abbreviates a count, as in 950, 12.3k or 4.56M. */
export function count(value: Maybe): string {
  if (!isNumber(value)) return NONE
  if (Math.abs(value) < 1000) return String(Math.round(value))
  const [scaled, unit] =
    Math.abs(value) < 999_500 ? [value / 1e3, 'k'] : Math.abs(value) < 999.5e6 ? [value / 1e6, 'M'] : [value / 1e9, 'G']
  return `${scaled.toPrecision(3)}${unit}`
}

/** Formats a whole number with all its digits, and commas between thousands. */
export function whole(value: Maybe): string {
  return isNumber(value) ? Math.round(value).toLocaleString('en') : NONE
}

export function bytes(value: Maybe): string {
  if (!isNumber(value)) return NONE
  const units = ['B', 'kB', 'MB', 'GB', 'TB']
  let scaled = value
  let unit = 0
  while (scaled >= 999.5 && unit < units.length - 1) {
    scaled /= 1000
    unit++
  }
  return `${unit === 0 ? Math.round(scaled) : scaled.toPrecision(3)} ${units[unit]}`
}

export function loss(value: Maybe): string {
  return isNumber(value) ? value.toFixed(4) : NONE
}

/** Formats a score with four significant digits, because a task's own metric may have any scale. */
export function score(value: Maybe): string {
  return isNumber(value) ? String(Number(value.toPrecision(4))) : NONE
}

export function capitalized(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1)
}

/** Formats a quantity of any size with three significant digits. */
export function quantity(value: Maybe): string {
  if (!isNumber(value)) return NONE
  if (value !== 0 && Math.abs(value) < 0.001) return value.toExponential(1)
  return Math.abs(value) >= 1000 ? count(value) : String(Number(value.toPrecision(3)))
}

/** Formats a share as a percentage. Only none and all give 0% and 100%; shares near them get a decimal. */
export function percent(share: Maybe): string {
  if (!isNumber(share)) return NONE
  if (share <= 0 || share >= 1) return `${Math.round(share * 100)}%`
  const thousandths = Math.min(999, Math.max(1, Math.round(share * 1000)))
  return `${(thousandths / 10).toFixed(thousandths < 100 || thousandths > 900 ? 1 : 0)}%`
}

/** Formats a duration, as in 12 ms, 1.3 s, 2 min 5 s or 3 h 2 min. */
export function duration(ms: Maybe): string {
  if (!isNumber(ms)) return NONE
  if (ms < 999.5) return `${ms < 10 ? Number(ms.toPrecision(2)) : Math.round(ms)} ms`
  const seconds = ms / 1000
  if (seconds < 59.95) return `${seconds < 10 ? seconds.toFixed(1) : Math.round(seconds)} s`
  const whole = Math.round(seconds)
  if (whole < 3600) return `${Math.floor(whole / 60)} min ${whole % 60} s`
  return `${Math.floor(whole / 3600)} h ${Math.floor((whole % 3600) / 60)} min`
}

/** Formats elapsed time, as in 0:07, 12:40, 3:02:10 or 2 d 3:02:10. */
export function stopwatch(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1000))
  const [days, hours, minutes] = [
    Math.floor(seconds / 86_400),
    Math.floor(seconds / 3600) % 24,
    Math.floor(seconds / 60) % 60,
  ]
  const two = (value: number) => String(value).padStart(2, '0')
  const short = days + hours === 0 ? `${minutes}` : `${hours}:${two(minutes)}`
  return `${days === 0 ? '' : `${days} d `}${short}:${two(seconds % 60)}`
}

/** Formats a wall-clock time in the reader's zone, as in 14:03:59. */
export function clock(time: Maybe): string {
  return isNumber(time) ? new Date(time).toLocaleTimeString('en-GB') : NONE
}

/** Formats a time as 14:03, and adds the date if it is not that of `now`. */
export function dayTime(time: number, now: number): string {
  const date = new Date(time)
  const short = clock(time).slice(0, 5)
  if (date.toDateString() === new Date(now).toDateString()) return short
  return `${short} on ${date.toLocaleDateString('en-GB', { day: 'numeric', month: 'short' })}`
}

/** Says how long before `now` a time was, in its largest unit: "now", "3 s ago", "2 min ago", "5 h ago". */
export function ago(time: number, now: number): string {
  const seconds = Math.floor((now - time) / 1000)
  if (seconds < 1) return 'now'
  if (seconds < 60) return `${seconds} s ago`
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min ago`
  return seconds < 86_400 ? `${Math.floor(seconds / 3600)} h ago` : `${Math.floor(seconds / 86_400)} d ago`
}

export function plural(n: number, noun: string, several = `${noun}s`): string {
  return `${whole(n)} ${n === 1 ? noun : several}`
}
