import test from 'ava'
import type { TelemetryEvent } from '../../../../src/core/events/telemetry.ts'
import type { CellSummary } from '../../../../src/experiment/cell-record.ts'
import { CellTotals } from '../../../../src/experiment/cells/cell-totals.ts'
import { renderReport, renderSummary } from '../../../../src/experiment/report/write-report.ts'
import { syntheticCells, syntheticSpecification } from '../../../support/synthetic-cells.ts'

const reportWith = (summary: Partial<CellSummary>) => ({
  specification: { ...syntheticSpecification, command: 'python train.py' },
  records: syntheticCells().map(cell => ({ ...cell, summary: { ...cell.summary, ...summary } })),
})

/** Of one second, on a link of a byte a millisecond. A site books the latency of a round as waiting for others. */
function noteAfter(roundsMs: number[], bytes: number): string | undefined {
  const totals = new CellTotals(1)
  const round = { type: 'exchange', role: 'initiator', shard: 'all', outcome: 'ok', staleness: 0 }
  for (const ms of roundsMs) {
    totals.record({ ...round, ms } as TelemetryEvent)
    totals.record({ type: 'step', stepMs: 10, waited: { sitesMs: ms, networkMs: 0 } } as TelemetryEvent)
  }
  totals.record({ ...round, ms: 1 } as TelemetryEvent) // of the final mean
  const { waited } = totals.summary(1000, bytes, 1)
  return renderSummary(reportWith({ waited, idleShare: waited!.network + waited!.sites })).waits[0]
}

test('a report tells latency, bandwidth and late sites apart', t => {
  t.regex(noteAfter([300, 300], 10)!, /60.0% waiting for exchanges.* Round trips are the limit/)
  t.regex(noteAfter([300, 300], 500)!, /Bandwidth is the limit/)
  t.regex(noteAfter([10, 610], 10)!, /60\.0% waiting for other sites[^:]*$/)
  t.notRegex(noteAfter([10, 10], 10) ?? '', /waiting/)
})

test('the causes of idle time add up to it', t => {
  const totals = new CellTotals(1)
  totals.record({ type: 'step', stepMs: 200, wallMs: 650, waited: { sitesMs: 100, networkMs: 300 } } as TelemetryEvent)
  const report = reportWith(totals.summary(1000, 0))
  t.is(
    renderSummary(report).waits[0]!.replace(/^.* was /, ''),
    'idle 80.0% of the time: 30.0% waiting for exchanges, 10.0% waiting for other sites, 35.0% before its first step or after its last, 5.0% in other pauses between steps.',
  )
  const row = ['80.0%', '30.0%', '10.0%', '35.0%', '5.0%'].map(share => `<td>${share}</td>`).join('')
  t.true(renderReport(report).get('report.html')!.includes(row))
})

test('figures say steps where a script counted no tokens', t => {
  const withTokens = (countsSteps: boolean) =>
    [...renderReport(reportWith({ countsSteps }))].flatMap(([name, text]) =>
      name.endsWith('.svg') && !name.includes('consensus') && text.includes('token') ? name : [],
    )
  t.deepEqual(withTokens(true), [])
  t.not(withTokens(false).length, 0)
})
