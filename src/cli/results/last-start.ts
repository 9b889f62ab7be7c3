import { existsSync } from 'node:fs'
import { dataUnit } from '../../core/events/data-unit.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { costOf } from '../../run/records/cost-totals.ts'
import { readEvents } from '../../run/records/read-events.ts'
import { type PeerSummary, summarize, timesAveraged } from '../../run/records/summary.ts'
import { costText, formatBytes } from '../../tasks/format.ts'
import type { SiteReport } from '../../tasks/report/read-report.ts'
import { averagedText, TimeSpent } from './summary-texts.ts'

/**
 * Says what this site exchanged, and where its time went, between its last start that made steps and the end. Returns
 * undefined if the event log has no step.
 */
export async function lastStartText(
  { path, specification }: Pick<SiteReport, 'path' | 'specification'>,
  signal: AbortSignal,
): Promise<string | undefined> {
  const { events } = runPaths(path)
  let current: { summary?: PeerSummary; time: TimeSpent } = { time: new TimeSpent() }
  let last = current
  for await (const event of existsSync(events) ? readEvents(events, signal) : []) {
    if (event.type === 'peer') current = { time: new TimeSpent() }
    if (event.type === 'step') last = current
    current.summary = summarize(current.summary, event)
    current.time.write(event)
  }
  const { summary, time } = last
  if (!summary?.lastStep) return undefined
  const { exchanges, bytesSent } = summary
  const cost = summary.cost && costOf(summary.cost)
  const lines = [
    exchanges.tried > 0 && `${exchanges.ok} of ${exchanges.tried} exchanges succeeded, ${formatBytes(bytesSent)} sent`,
    averagedText(timesAveraged(summary)),
    time.text,
    cost && costText(cost, dataUnit(specification)),
  ]
  return ["\nThis site's training since its last start:", ...lines.filter(Boolean)].join('\n  ')
}
