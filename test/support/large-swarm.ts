import { writeFile } from 'node:fs/promises'
import type { RunReport } from '../../src/core/events/run-report.ts'
import type { Recorded } from '../../src/core/events/telemetry.ts'
import { random } from '../../src/core/math/random.ts'
import { neighboursOf } from '../../src/core/mesh/neighbours.ts'
import { systemClock } from '../../src/core/time/clock.ts'
import { LiveSource } from '../../src/dashboard/sources/live-source.ts'
import { RunView } from '../../src/dashboard/view/run-view.ts'
import type { Status } from '../../src/network/membership/status.ts'
import { reportEvent } from '../../src/peer/training/report/build-report.ts'
import { AuditLog } from '../../src/run/audit/audit-log.ts'
import { runPaths } from '../../src/run/checkpoint/run-directory.ts'
import { openReportStore } from '../../src/run/records/report-files.ts'
import { exchangeEvent, stepEvent } from '../unit/run/records/events.ts'

/** Made-up heartbeats, records and reports of 256 sites. Site 7 has a high loss, and site 9 is slow and falls behind. */

const START = Date.UTC(2026, 0, 1, 12)
const INTERVAL = 185
export const siteId = (i: number): string => `12D3KooW${`${i}`.padStart(44, 'x')}`
const IDS = Array.from({ length: 256 }, (_, i) => siteId(i))
const noise = (i: number, what: string): number => (random(`${what}${i}`).next() + random(`${i}${what}`).next()) / 2
const lossOf = (i: number, second: number): number => (i === 7 ? 4 : 1 + noise(i, 'loss')) + 3 * Math.exp(-second / 150)

function partnerOf(i: number, turn: number): string {
  const near = neighboursOf(IDS[i]!, IDS.toSpliced(i, 1))
  return near[(i + turn) % near.length]!
}

export function siteStatus(i: number, second: number): Status {
  const [step, sequence] = [Math.floor(second * (i === 9 ? 0.2 : 2)), Math.floor(second / INTERVAL)]
  const exchange = { id: `${i} ${sequence}`, partner: partnerOf(i, sequence), shard: 'shard-0', outcome: 'ok', ago: 0 }
  return {
    ...{ version: 3, sequence, startedAt: START, name: `site-${i}`, state: 'training', shards: ['shard-0'], step },
    ...{ tokens: 512 * step, loss: lossOf(i, second), staleness: 1, backend: 'cpu', addresses: [] },
    tokensPerSecond: i === 9 ? 102 : 624 + 800 * noise(i, 'speed'),
    intervalMs: 1000 * INTERVAL,
    exchanges: [
      { ...exchange, ms: 20, staleness: 1, distance: 0.01 * (1 + noise(i, 'far')), bytesSent: 9e4, bytesReceived: 9e4 },
    ],
  }
}

/** An observer that has listened between two seconds of the run. */
export function watchedSwarm(from: number, to: number) {
  let second = from
  const clock = { ...systemClock, date: () => START + Math.round(1000 * second) }
  const source = new LiveSource({ clock }, { kind: 'status', name: 'many sites' })
  for (let beat = 0; second < to; second = from + (++beat * INTERVAL) / IDS.length)
    source.receive(IDS[beat % IDS.length]!, siteStatus(beat % IDS.length, second))
  second = to
  const pass = (seconds: number): void => {
    second += seconds
  }
  return { clock, source, pass, view: new RunView({ clock, source }, { version: 'test' }) }
}

/** One site's own events over 100 seconds. */
export function siteEvents(i: number): Recorded[] {
  const by = siteId(i)
  const turns = Array.from({ length: 10 }, (_, turn) => {
    const { step, tokens, loss } = siteStatus(i, 10 * (turn + 1))
    const time = START + 10_000 * (turn + 1)
    return [
      stepEvent({ by, time, step, tokens, loss: loss! }),
      exchangeEvent({ by, time, id: `${i} ${turn}`, partner: partnerOf(i, turn) }),
    ]
  })
  return [{ type: 'peer', name: `site-${i}`, by, time: START }, ...turns.flat()]
}

/** Every 50th site got worse, and every 60th is missing. */
export function largeReport(count: number): RunReport {
  const score = (loss: number) => ({ loss, exactMatch: null, count: 100, metrics: { accuracy: Math.exp(-loss / 4) } })
  const sites = Array.from({ length: count }, (_, i): RunReport['sites'][number] => ({
    ...{
      id: siteId(i),
      name: `site-${i}`,
      examples: Math.round(2000 * noise(i, 'data')),
      share: 1 / count,
      steps: 1200,
    },
    ...{ measuredLate: false, withheld: false, otherModel: false, missing: i % 60 === 59 ? 'absent' : null },
    before: score(i % 50 === 49 ? 1 : lossOf(i, 0)),
    after: score(lossOf(i, 600)),
    curve: Array.from({ length: 13 }, (_, k) => [100 * k, lossOf(i, 50 * k)]),
    ...(i % 10 === 3 && { incidents: [{ kind: 'restart', step: i }] }),
  }))
  return { model: 'a'.repeat(64), stoppedAt: null, sites }
}

/** Writes the events, the report and the audit log with which site 0 ends. */
export async function writeSiteDirectory(directory: string, report: RunReport, run = 'run'): Promise<void> {
  const stamp = { by: siteId(0), time: START + 100_000 }
  const others = report.sites.slice(1).map(({ id, name }) => ({ peer: id, name }))
  const events: Recorded[] = [
    ...siteEvents(0),
    ...IDS.slice(1).map((peer, i): Recorded => {
      const { version: _, ...status } = siteStatus(i + 1, 100)
      return { ...status, ...stamp, type: 'status', peer }
    }),
    {
      ...stamp,
      type: 'result',
      model: report.model,
      finalMean: true,
      sharedWith: others,
      notSharedWith: [],
      missing: [],
      remedy: null,
    },
    { ...stamp, ...reportEvent(report) },
    { ...stamp, type: 'state', state: 'stopped' },
  ]
  const paths = runPaths(directory)
  await writeFile(paths.events, events.map(event => `${JSON.stringify(event)}\n`).join(''))
  await (await openReportStore(directory, run)).writeReport(report)
  const audit = new AuditLog({ clock: systemClock, warn: console.error }, { path: paths.audit, peer: stamp.by, run })
  await audit.start()
  for (const event of events) audit.write(event)
  await audit.flush()
  await audit.close()
}
