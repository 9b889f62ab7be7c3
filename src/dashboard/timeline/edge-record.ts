import { addOutcome, type ExchangeCounts, noExchanges } from '../../core/events/exchange-counts.ts'
import type { AnswerEvent, CallsEvent, ExchangeEvent, Recorded } from '../../core/events/telemetry.ts'
import type { EdgeState } from '../api/state.ts'

/** The exchanges in one direction of a pair, as one of the two peers reports them. */
interface Report {
  readonly counts: ExchangeCounts
  readonly bytes: number
  readonly lastAt: number
  readonly latest: NonNullable<EdgeState['latest']>
  /** The latest successful exchange. */
  readonly last: { time: number; ms: number; staleness: number; distance: number } | undefined
}

/** The exchanges of one direction. Both peers report the same ones. */
interface Direction {
  readonly initiator?: Report
  readonly responder?: Report
}

/**
 * The exchanges of two peers. Each part comes from one peer alone, so the order in which several peers' records are read
 * does not matter.
 */
export interface EdgeRecord {
  readonly a: string
  readonly b: string
  readonly fromA: Direction
  readonly fromB: Direction
  /** Micro-batches that one peer sent to the other, as each of them reports them. */
  readonly calls: CallReports
  /** The answers that one peer's model gave to the other, as each of them reports them. */
  readonly answers: CallReports
  /** The latest path that either peer reported. */
  readonly route?: { readonly path: NonNullable<EdgeState['path']>; readonly time: number }
}

type CallReports = Readonly<Partial<Record<CallReporter, CallReport>>>

/** Names one of the two peers, and its role in the calls. */
type CallReporter = `${CallsEvent['role']} ${'a' | 'b'}`

interface CallReport {
  readonly ok: number
  readonly failed: number
  readonly bytes: number
  readonly lastAt: number
  /** The mean milliseconds that the latest calls took. */
  readonly ms: number
  /** The bytes since the first report and the time that they took. Both sums fade, so that their ratio is a recent rate. */
  readonly recent: { readonly bytes: number; readonly ms: number }
}

const RECENT_MS = 30_000

export function edgeId(one: string, other: string): string {
  return one < other ? `${one}|${other}` : `${other}|${one}`
}

/** The record after one more exchange. Pure. */
export function addExchange(edge: EdgeRecord | undefined, event: Recorded<ExchangeEvent>): EdgeRecord {
  const before = withRoute(edge ?? newEdge(event), event)
  const { a } = before
  const initiator = event.role === 'initiator' ? event.by : event.partner
  const direction = initiator === a ? 'fromA' : 'fromB'
  const report = addToReport(before[direction][event.role], event)
  return { ...before, [direction]: { ...before[direction], [event.role]: report } }
}

/** The record after calls. Pure. */
export function addCalls(edge: EdgeRecord | undefined, event: Recorded<CallsEvent>): EdgeRecord {
  const before = withRoute(edge ?? newEdge(event), event)
  const { failed, ms, bytesSent, bytesReceived } = event
  return {
    ...before,
    calls: addToReports(before, before.calls, event, { failed, ms, bytes: bytesSent + bytesReceived }),
  }
}

/** The record after an answer. Pure. */
export function addAnswer(edge: EdgeRecord | undefined, event: Recorded<AnswerEvent>): EdgeRecord {
  const before = withRoute(edge ?? newEdge(event), event)
  const isOk = event.outcome === 'ok'
  const latest = { failed: isOk ? 0 : (event.merged ?? 1), ms: isOk ? [event.ms] : [], bytes: 0 }
  return { ...before, answers: addToReports(before, before.answers, event, latest) }
}

function addToReports(
  { a }: EdgeRecord,
  reports: CallReports,
  { role, by, time, merged }: Recorded<AnswerEvent | CallsEvent>,
  latest: { failed: number; ms: readonly number[]; bytes: number },
): CallReports {
  const reporter: CallReporter = `${role} ${by === a ? 'a' : 'b'}`
  const { ok, failed, bytes, ms } = reports[reporter] ?? { ok: 0, failed: 0, bytes: 0, ms: 0 }
  const report: CallReport = {
    ok: ok + (latest.ms.length && (merged ?? latest.ms.length)),
    failed: failed + latest.failed,
    bytes: bytes + latest.bytes,
    lastAt: time,
    recent: recentTraffic(reports[reporter], time, latest.bytes),
    ms: latest.ms.length > 0 ? latest.ms.reduce((sum, each) => sum + each, 0) / latest.ms.length : ms,
  }
  return { ...reports, [reporter]: report }
}

function recentTraffic(before: CallReport | undefined, time: number, bytes: number): CallReport['recent'] {
  if (!before) return { bytes: 0, ms: 0 }
  const ms = Math.max(0, time - before.lastAt)
  const kept = Math.exp(-ms / RECENT_MS)
  return { bytes: kept * before.recent.bytes + bytes, ms: kept * before.recent.ms + ms }
}

function withRoute(edge: EdgeRecord, { path, time }: Recorded<ExchangeEvent | CallsEvent | AnswerEvent>): EdgeRecord {
  const known = edge.route?.time ?? -Infinity
  // A tie must not depend on the order of reading.
  return path && (time > known || (time === known && path === 'relayed')) ? { ...edge, route: { path, time } } : edge
}

function newEdge({ by, partner }: { by: string; partner: string }): EdgeRecord {
  const [a, b] = by < partner ? [by, partner] : [partner, by]
  return { a, b, fromA: {}, fromB: {}, calls: {}, answers: {} }
}

/** Returns one report for each direction: the caller's, or that of the peer that answered if there is no other. */
function eachOnce(reports: CallReports): CallReport[] {
  const both = [reports['initiator a'] ?? reports['responder b'], reports['initiator b'] ?? reports['responder a']]
  return both.filter(report => report !== undefined)
}

function addToReport(report: Report | undefined, event: Recorded<ExchangeEvent>): Report {
  const { outcome, ms, staleness, distance, time } = event
  return {
    counts: addOutcome(report?.counts ?? noExchanges, outcome, event.merged),
    bytes: (report?.bytes ?? 0) + event.bytesSent + event.bytesReceived,
    lastAt: time,
    latest: { bytes: Math.round((event.bytesSent + event.bytesReceived) / (event.merged ?? 1)), outcome },
    // A peer that sent nothing back made no round trip.
    last: outcome === 'ok' ? { time, ms: event.bytesSent > 0 ? ms : Number.NaN, staleness, distance } : report?.last,
  }
}

/** The initiator's report, or the responder's if there is no other. */
function preferredReport({ initiator, responder }: Direction): Report | undefined {
  return initiator ?? responder
}

/** The exchanges whose initiator is not among those that report their own. */
export function unreported(edge: EdgeRecord, reporting: ReadonlySet<string>): ExchangeCounts[] {
  const sides = [
    { by: edge.a, report: preferredReport(edge.fromA) },
    { by: edge.b, report: preferredReport(edge.fromB) },
  ]
  return sides.flatMap(({ by, report }) => (report && !reporting.has(by) ? [report.counts] : []))
}

/** Whether parameters or micro-batches have passed between the two. */
export function hasSucceeded({ fromA, fromB, calls }: EdgeRecord): boolean {
  return (
    Boolean(preferredReport(fromA)?.last ?? preferredReport(fromB)?.last) || eachOnce(calls).some(({ ok }) => ok > 0)
  )
}

function lastExchangeAt({ fromA, fromB }: EdgeRecord): number {
  return Math.max(preferredReport(fromA)?.lastAt ?? 0, preferredReport(fromB)?.lastAt ?? 0)
}

export function edgeState(edge: EdgeRecord): EdgeState {
  const fromA = preferredReport(edge.fromA)
  const fromB = preferredReport(edge.fromB)
  const both = [fromA, fromB].filter(report => report !== undefined)
  const last = both
    .flatMap(report => report.last ?? [])
    .reduce<Report['last']>((latest, each) => (latest && latest.time >= each.time ? latest : each), undefined)
  const ok = both.reduce((sum, { counts }) => sum + counts.ok, 0)
  const tried = both.reduce((sum, { counts }) => sum + counts.tried, 0)
  const calls = eachOnce(edge.calls)
  const answers = eachOnce(edge.answers)
  const lastCalls = calls.toSorted((one, other) => other.lastAt - one.lastAt)[0]
  const rate = calls.reduce((sum, { recent }) => sum + (recent.ms > 0 ? (1000 * recent.bytes) / recent.ms : 0), 0)
  return {
    a: edge.a,
    b: edge.b,
    ok,
    failed: tried - ok,
    initiatedByA: fromA?.counts.tried ?? 0,
    bytes: [...both, ...calls].reduce((sum, { bytes }) => sum + bytes, 0),
    lastAt: Math.max(lastExchangeAt(edge), ...[...calls, ...answers].map(({ lastAt }) => lastAt)),
    ...(both.length > 0 && { latest: both.toSorted((one, other) => other.lastAt - one.lastAt)[0]!.latest }),
    path: edge.route?.path ?? null,
    calls: calls.reduce((sum, { ok }) => sum + ok, 0),
    callMs: finite(lastCalls?.ms),
    ...(rate > 0 && { callBytesPerSecond: rate }),
    answers: answers.reduce((sum, { ok }) => sum + ok, 0),
    roundTripMs: finite(last?.ms),
    staleness: finite(last?.staleness),
    consensusDistance: finite(last?.distance),
  }
}

/** Returns null for NaN and infinities, which JSON lacks, and for what is unknown. */
export function finite(value: number | null | undefined): number | null {
  return value !== undefined && value !== null && Number.isFinite(value) ? value : null
}
