import test from 'ava'
import type { TelemetryEvent } from '../../../../src/core/telemetry.ts'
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
  return renderSummary(reportWith({ waited: totals.summary(1000, bytes, 1).waited })).waits[0]
}

test('a report tells latency, bandwidth and late sites apart', t => {
  t.regex(noteAfter([300, 300], 10)!, /waited 60.* Round trips are the limit/)
  t.regex(noteAfter([300, 300], 500)!, /Bandwidth is the limit/)
  t.regex(noteAfter([10, 610], 10)!, /60(\.0)?% for other sites to catch up\.$/)
  t.notRegex(noteAfter([10, 10], 10) ?? '', /waited/)
})

test('figures say steps where a script counted no tokens', t => {
  const withTokens = (countsSteps: boolean) =>
    [...renderReport(reportWith({ countsSteps }))].flatMap(([name, text]) =>
      name.endsWith('.svg') && !name.includes('consensus') && text.includes('token') ? name : [],
    )
  t.deepEqual(withTokens(true), [])
  t.not(withTokens(false).length, 0)
})
