import { MurmurError } from '../../../core/errors.ts'

const DAY = 24 * 60

/**
 * Reads daily ranges such as `22-7` or `12:30-13:30,18-24`. Each includes its start and excludes its end.
 * @returns whether a moment is within one of them, in local time @throws MurmurError `USAGE`
 */
export function parseHours(text: string): (date: Date) => boolean {
  const ranges = text.split(',').map(range => {
    const [from, to, ...rest] = range.split(/[-–]/).map(minuteOfDay)
    if (from !== undefined && to !== undefined && rest.length === 0 && from % DAY !== to) return { from, to }
    const message = 'Expected ranges of a 24-hour clock, such as 22-7 or 12:30-13:30,18-24'
    throw new MurmurError({ code: 'USAGE', message, details: { hours: text } })
  })
  return date => {
    const now = 60 * date.getHours() + date.getMinutes()
    return ranges.some(({ from, to }) => (from < to ? now >= from && now < to : now >= from || now < to))
  }
}

function minuteOfDay(text: string): number | undefined {
  const [, hours, minutes = '0'] = /^(\d{1,2})(?::([0-5]\d))?$/.exec(text.trim()) ?? []
  const minute = 60 * Number(hours) + Number(minutes)
  return minute <= DAY ? minute : undefined
}
