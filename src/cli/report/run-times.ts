import { existsSync } from 'node:fs'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { readEvents } from '../../run/records/read-events.ts'

export interface RunTimes {
  /** This site's name. */
  site: string | undefined
  /** The time of the report, in milliseconds since the Unix epoch. */
  ended: number
  /** The milliseconds from this site's first start to the report, with waits and interruptions. */
  ms: number
  /** The mean milliseconds of a step, without waits; 0 at a site that made none. */
  stepMs: number
}

/**
 * Reads a run's times from the event log. Returns undefined if the log has no report about the model with this hash.
 */
export async function runTimes(directory: string, model: string, signal: AbortSignal): Promise<RunTimes | undefined> {
  const { events } = runPaths(directory)
  let [began, steps, stepMs] = [Infinity, 0, 0]
  let site: string | undefined
  for await (const event of existsSync(events) ? readEvents(events, signal) : []) {
    began = Math.min(began, event.time)
    if (event.type === 'peer') site = event.name
    if (event.type === 'step') {
      const { merged = 1 } = event
      steps += merged
      stepMs += (merged * (event.stepMs - stepMs)) / steps
    }
    if (event.type === 'report' && event.model === model)
      return { site, ended: event.time, ms: event.time - began, stepMs }
  }
  return undefined
}
