import { mean } from 'd3-array'
import { median } from '../../core/math/median.ts'
import type { Usage } from './peer-process.ts'

/** What the processes of a swarm hold, and how it grows. Medians over the processes. */
export interface ResourceTrend {
  /** How long the processes were watched after their first minute. */
  minutes: number
  /**
   * How many processes count: those watched for at least two minutes, and for half as long as the longest-lived one.
   */
  processes: number
  /** Resident bytes of the process. Systems also take back what a process seldom uses. */
  memory: Trend
  /** Bytes that the main thread's JavaScript uses. */
  heap: Trend
  /** Timers, sockets, pipes and whatever else keeps a process busy. */
  handles: Trend
  connections: Trend
}

interface Trend {
  /** The median over the watched time. The last value would mislead, since a process that ends closes what it has. */
  value: number
  /** The growth per hour, fitted by least squares over the watched time. */
  perHour: number
}

/** The milliseconds in which a process fills its caches. It must then be watched for at least `LEAST_MS`. */
const WARM_UP_MS = 60_000
const LEAST_MS = 120_000

/** Summarises the processes' use of resources. Returns undefined if no process has lived long enough. */
export function resourceTrend(histories: readonly (readonly Usage[])[]): ResourceTrend | undefined {
  const warm = histories.map(history => history.filter(({ at }) => at >= WARM_UP_MS))
  // Beside those that lived long, the others would only add noise.
  const least = Math.max(LEAST_MS, Math.max(...warm.map(span)) / 2)
  const watched = warm.filter(history => span(history) >= least)
  if (watched.length === 0) return undefined
  const trendOf = (pick: (usage: Usage) => number): Trend => ({
    value: median(watched.map(history => median(history.map(pick)))),
    perHour: median(watched.map(history => 3_600_000 * slope(history.map(usage => [usage.at, pick(usage)])))),
  })
  return {
    minutes: median(watched.map(span)) / 60_000,
    processes: watched.length,
    memory: trendOf(({ resident }) => resident),
    heap: trendOf(({ heap }) => heap),
    handles: trendOf(({ handles }) => handles),
    connections: trendOf(({ connections }) => connections),
  }
}

const span = (history: readonly Usage[]) => (history.at(-1)?.at ?? 0) - (history[0]?.at ?? 0)

/** Returns the slope of the least-squares line through the points. */
function slope(points: readonly (readonly [x: number, y: number])[]): number {
  const meanX = mean(points, ([x]) => x) ?? 0
  const meanY = mean(points, ([, y]) => y) ?? 0
  const covariance = points.reduce((sum, [x, y]) => sum + (x - meanX) * (y - meanY), 0)
  return covariance / points.reduce((sum, [x]) => sum + (x - meanX) ** 2, 0)
}
