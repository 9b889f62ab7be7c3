import type { Recorded } from '../../core/events/telemetry.ts'

const SUBJECT = [
  'by',
  'role',
  'partner',
  'peer',
  'shard',
  'outcome',
  'reason',
  'change',
  'state',
  'kind',
  'content',
  'protocol',
]

/** Returns a key that is equal for events of one type that can be merged when the event log is compacted. */
export const subjectOf = (event: Recorded): string =>
  event.type === 'cost' ? `${event.energy?.sources}` : SUBJECT.map(key => Reflect.get(event, key)).join()

/** Returns how many steps, exchanges, successful calls and so on an event stands for. */
export const countOf = (event: { merged?: number | undefined; type: string; ms?: unknown }): number =>
  event.merged ?? (Array.isArray(event.ms) ? event.ms.length : 1)

/** Returns the later of two events of one type and subject, with the totals of both. */
export function mergeEvents(earlier: Recorded, later: Recorded): Recorded {
  const merged = countOf(earlier) + countOf(later)
  const sums = <T extends object>(event: T, ...keys: (keyof T)[]): T => ({
    ...event,
    ...Object.fromEntries(keys.map(key => [key, Number((earlier as T)[key]) + Number(event[key])])),
    merged,
  })
  const mean = (a = 0, b = 0): number => (a * countOf(earlier) + b * countOf(later)) / merged
  switch (later.type) {
    case 'step': {
      const { loss, stepMs, wallMs, waited } = earlier as typeof later
      return {
        ...sums(later),
        loss: mean(loss, later.loss),
        stepMs: mean(stepMs, later.stepMs),
        wallMs: mean(wallMs, later.wallMs),
        waited: (waited ?? later.waited) && {
          sitesMs: mean(waited?.sitesMs, later.waited?.sitesMs),
          networkMs: mean(waited?.networkMs, later.waited?.networkMs),
        },
      }
    }
    case 'evaluation':
      return { ...((earlier as typeof later).loss < later.loss ? earlier : later), time: later.time, merged }
    case 'cost': {
      const joules = ((earlier as typeof later).energy?.joules ?? 0) + (later.energy?.joules ?? 0)
      return { ...sums(later, 'tokens', 'bytes', 'cpuSeconds'), energy: later.energy && { ...later.energy, joules } }
    }
    case 'exchange': {
      const covered = later.covered && mean((earlier as typeof later).covered, later.covered)
      return { ...sums(later, 'bytesSent', 'bytesReceived'), ...(covered && { covered }) }
    }
    case 'calls':
      return sums(later, 'bytesSent', 'bytesReceived', 'failed')
    case 'answer':
      return sums(later, 'asked', 'answered')
    case 'transfer':
      return sums(later, 'bytes')
    default:
      return sums(later)
  }
}
