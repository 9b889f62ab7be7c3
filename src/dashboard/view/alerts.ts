import type { Curve } from '../../run/records/curve.ts'
import type { Alert, AlertThresholds } from '../api/alert.ts'
import type { PeerState } from '../api/state.ts'
import type { ShownSpecification } from '../sources/shown-specification.ts'
import { shortened } from '../timeline/feed-entry.ts'
import type { PeerRecord } from '../timeline/peer-record.ts'
import { lookBefore, raisedAt } from '../timeline/raised-alerts.ts'
import type { Swarm } from '../timeline/swarm-record.ts'
import { accountOf } from './account-of.ts'
import { MOST_LOST } from './health.ts'
import { medianStaleness } from './peer-state.ts'

/** The thresholds for runs whose specification sets no bound. docs/reference/dashboard.md gives the reasons. */
const defaults: AlertThresholds = {
  staleness: 100,
  exchangeSuccess: 0.9,
  roundTripMs: 10_000,
  memory: 0.9,
  lossProgress: 0.002,
}

/**
 * The lowest threshold for staleness, in local steps: algorithms that exchange at every step are always some steps
 * late.
 */
const LEAST_STALENESS = 20

/** Exchanges before which a share of success or a median means nothing. */
const ENOUGH_EXCHANGES = 16

/** Alerts reported at a time, at most. */
const MOST_ALERTS = 128

/** Means that a curve must have before its quarters are compared. */
const ENOUGH_MEANS = 64

/** Standard errors by which a loss must miss its progress: the noise of small batches is no stagnation. */
const SURE = 2

/** The run's own bounds where its specification has them: a late delta, and half the time an exchange may take. */
export function thresholdsFor(specification: ShownSpecification | undefined): AlertThresholds {
  const averaging = specification?.averaging
  if (!averaging || averaging.algorithm === 'none') return defaults
  const { every, staleness, timeout } = averaging
  // An update that passes the check is applied after the step that is under way.
  const bound = staleness?.policy === 'bounded' && staleness.bound !== undefined ? staleness.bound + 1 : undefined
  return {
    ...defaults,
    staleness: bound ?? Math.max(typeof every === 'number' ? every : 0, LEAST_STALENESS),
    // `fragments` has no setting `timeout`.
    roundTripMs: timeout === undefined ? defaults.roundTripMs : (timeout * 1000) / 2,
  }
}

/** The part of a peer's state that alerts are about. */
type PeerPresence = Pick<PeerState, 'id' | 'name' | 'presence' | 'missingSince'>

/** What needs attention, the critical first. Pure. */
export function raiseAlerts(
  swarm: Swarm,
  states: readonly PeerPresence[],
  { thresholds }: { thresholds: AlertThresholds },
): Alert[] {
  const live = states.filter(({ presence }) => presence === 'live').flatMap(({ id }) => swarm.peers.get(id) ?? [])
  const names = new Map(states.map(({ id, name }) => [id, name]))
  const nameOf = (record: PeerRecord) => names.get(record.id) ?? record.id
  const perPeer = live
    .flatMap(record => [
      diverged(record, nameOf(record)),
      stale(record, nameOf(record), thresholds.staleness),
      slow(record, nameOf(record), thresholds.roundTripMs),
      full(record, nameOf(record), thresholds.memory),
    ])
    .filter(condition => condition !== undefined)
  const swarmWide = [
    concern(live, 'loss-spike', 'critical') ?? spike(live, nameOf),
    concern(live, 'served-badly', 'warning'),
    concern(live, 'overfitting', 'warning'),
    failing(live, thresholds.exchangeSuccess),
    stagnating(live, thresholds.lossProgress),
  ].filter(condition => condition !== undefined)
  const ofPeers = [...lostLast(states), ...perPeer.sort(criticalFirst)].slice(0, MOST_ALERTS - swarmWide.length)
  const warnings = live.flatMap(record => warning(record, nameOf(record), swarm.time) ?? [])
  return [...ofPeers, ...swarmWide, ...warnings]
    .slice(0, MOST_ALERTS)
    .sort(criticalFirst)
    .map(condition => raised(condition, swarm))
}

/** What an alert is about; `since` where the condition itself says when it began. */
type Condition = Omit<Alert, 'id' | 'since'> & { since?: number }

function raised(condition: Condition, swarm: Swarm): Alert {
  const since = condition.since ?? raisedAt(swarm.alerts, condition) ?? lookBefore(swarm.time)
  const { kind, peer } = condition
  return { ...condition, since, id: [kind, ...(peer === null ? [] : [peer]), since].join(':') }
}

function criticalFirst(one: Condition, other: Condition): number {
  return Number(other.level === 'critical') - Number(one.level === 'critical')
}

function lostLast(states: readonly PeerPresence[]): Condition[] {
  return states
    .flatMap(state => lost(state) ?? [])
    .sort((one, other) => other.since - one.since)
    .slice(0, MOST_LOST)
}

function lost({ id, name, presence, missingSince }: PeerPresence): Required<Condition> | undefined {
  if (presence !== 'lost' || missingSince === null) return undefined
  const message = `${name} was lost: it stopped responding without announcing its departure`
  return { kind: 'peer-lost', level: 'warning', peer: id, message, value: 0, threshold: 0, since: missingSince }
}

function diverged({ id, recentLoss }: PeerRecord, name: string): Condition | undefined {
  if (recentLoss === undefined || Number.isFinite(recentLoss)) return undefined
  const message = `The loss of ${name} is not finite`
  return { kind: 'loss-diverged', level: 'critical', peer: id, message, value: 0, threshold: 0 }
}

/** Returns the condition for a kind of alert that sites find themselves, and tell each other. */
function concern(live: readonly PeerRecord[], kind: Alert['kind'], level: Alert['level']): Condition | undefined {
  const found = live.flatMap(({ summary }) => summary?.concerns ?? []).find(({ reason }) => reason === kind)
  return found && { kind, level, peer: null, message: shortened(found.message), value: 0, threshold: 0 }
}

/** Finds a loss spike in the accounts, which is all that is known of peers whose records are elsewhere. */
function spike(live: readonly PeerRecord[], nameOf: (record: PeerRecord) => string): Condition | undefined {
  const found = live.find(record => !record.summary && accountOf(record)?.hasSpike)
  if (!found) return undefined
  const message = `At ${nameOf(found)}, the training loss has spiked. Check learning rates and data`
  return { kind: 'loss-spike', level: 'critical', peer: null, message, value: 0, threshold: 0 }
}

/** Peers do not withdraw their warnings, so one stands for this many milliseconds. */
const WARNING_MS = 60_000

/** These warnings have alerts of their own, which end with their cause. */
const CONCERNS: readonly string[] = ['loss-spike', 'served-badly', 'overfitting']

function warning({ id, warnings }: PeerRecord, name: string, now: number): Condition | undefined {
  // A peer warns only once of the way in which the model is split, and that cannot change during the run.
  const found = warnings?.findLast(
    ({ reason, time }) => reason === 'form' || (now - time < WARNING_MS && !CONCERNS.includes(reason)),
  )
  if (!found) return undefined
  const message = `${name}: ${shortened(found.message)}`
  return { kind: 'peer-warning', level: 'warning', peer: id, message, value: 0, threshold: 0 }
}

function stale(record: PeerRecord, name: string, threshold: number): Condition | undefined {
  const value = medianStaleness(record)
  if (value === undefined || value <= threshold) return undefined
  if ((record.summary || !record.heartbeat) && record.recentStaleness.length < ENOUGH_EXCHANGES) return undefined
  const message = `Half of the recent exchanges of ${name} were more than ${threshold} local steps stale: ${value}`
  return { kind: 'staleness-high', level: 'warning', peer: record.id, message, value, threshold }
}

function slow({ id, recentMs }: PeerRecord, name: string, threshold: number): Condition | undefined {
  if (recentMs.length < ENOUGH_EXCHANGES) return undefined
  const value = recentMs.toSorted((a, b) => a - b)[recentMs.length >> 1]!
  if (value <= threshold) return undefined
  const message = `Half of the recent exchanges of ${name} took longer than ${threshold} ms: ${Math.round(value)} ms`
  return { kind: 'round-trip-slow', level: 'warning', peer: id, message, value, threshold }
}

function full({ id, memory }: PeerRecord, name: string, threshold: number): Condition | undefined {
  if (!memory || memory.limit <= 0) return undefined
  const value = 1 - memory.available / memory.limit
  if (value <= threshold) return undefined
  const message = `${percent(value)} of the memory of ${name} is in use, more than ${percent(threshold)}`
  return { kind: 'memory-high', level: 'critical', peer: id, message, value, threshold }
}

function failing(live: readonly PeerRecord[], threshold: number): Condition | undefined {
  const outcomes = live.flatMap(({ recentOutcomes }) => recentOutcomes)
  if (outcomes.length < ENOUGH_EXCHANGES) return undefined
  const value = outcomes.filter(Boolean).length / outcomes.length
  // A bound on staleness is meant to refuse some exchanges, so those count only once most exchanges fail.
  const refused = live.flatMap(({ recentTooStale }) => recentTooStale).filter(Boolean).length / outcomes.length
  if (value >= threshold / 2 && value + refused >= threshold) return undefined
  const message = `${percent(value)} of the recent exchanges succeeded, less than ${percent(threshold)}`
  const level = value < threshold / 2 ? 'critical' : 'warning'
  return { kind: 'exchange-success-low', level, peer: null, message, value, threshold }
}

/** The loss of the last quarter of the run so far against the quarter before, in the mean over the peers. */
function stagnating(live: readonly PeerRecord[], threshold: number): Condition | undefined {
  const falls = live.flatMap(({ summary }) => {
    // On a site's own data the loss may rise while the model improves on everybody's.
    const [before, last] = summary && !summary.progress ? lastQuarters(summary.lossCurve) : []
    if (!before || !last || before.mean <= 0) return []
    return {
      fall: (before.mean - last.mean) / before.mean,
      variance: (before.variance + last.variance) / before.mean ** 2,
    }
  })
  if (falls.length === 0) return undefined
  const value = falls.reduce((sum, { fall }) => sum + fall, 0) / falls.length
  const error = Math.sqrt(falls.reduce((sum, { variance }) => sum + variance, 0)) / falls.length
  if (value + SURE * error >= threshold) return undefined
  const message = `The loss ${value < 0 ? 'rose' : 'fell'} by ${(100 * Math.abs(value)).toFixed(2)}% from one quarter of the run to the last; expected it to fall by ${(100 * threshold).toFixed(2)}%`
  return { kind: 'loss-stagnating', level: 'warning', peer: null, message, value, threshold }
}

interface Quarter {
  mean: number
  /** The variance of that mean. */
  variance: number
}

/** The third and the last quarter of a curve, nothing before there is enough of it. */
function lastQuarters({ means }: Curve): [before: Quarter, last: Quarter] | [] {
  if (means.length < ENOUGH_MEANS) return []
  const quarter = means.length >> 2
  const before = quarterOf(means.slice(-2 * quarter, -quarter))
  const last = quarterOf(means.slice(-quarter))
  return Number.isFinite(before.mean) && Number.isFinite(last.mean) ? [before, last] : []
}

function quarterOf(values: readonly number[]): Quarter {
  const n = values.length
  const mean = values.reduce((sum, value) => sum + value, 0) / n
  return { mean, variance: values.reduce((sum, value) => sum + (value - mean) ** 2, 0) / (n * (n - 1)) }
}

function percent(share: number): string {
  return `${(100 * share).toFixed(0)}%`
}
