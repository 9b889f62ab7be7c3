import type { DataUnit } from '../../core/events/data-unit.ts'
import { noExchanges } from '../../core/events/exchange-counts.ts'
import { awaitedText } from '../../core/events/wait.ts'
import { median } from '../../core/math/median.ts'
import { splitIndexOf } from '../../core/model/shard-layout.ts'
import { costOf } from '../../run/records/cost-totals.ts'
import { betterText } from '../../run/records/criterion.ts'
import { limitText } from '../../run/records/delivery-text.ts'
import { shardNotes } from '../../run/records/result-text.ts'
import { servesOthers } from '../../run/records/run-length.ts'
import { noStaleness, type StalenessCounts } from '../../run/records/staleness-counts.ts'
import { recentTokensPerSecond, trainingShare, waitingShares } from '../../run/records/summary.ts'
import type { PeerDetail } from '../api/peer-detail.ts'
import type { MemoryState, PeerState } from '../api/state.ts'
import { edgeState, finite } from '../timeline/edge-record.ts'
import { shortened } from '../timeline/feed-entry.ts'
import type { PeerRecord } from '../timeline/peer-record.ts'
import { lastSeenAt, type Swarm } from '../timeline/swarm-record.ts'
import { accountOf } from './account-of.ts'
import { presenceAt } from './presence.ts'
import { stalenessDistribution } from './staleness-distribution.ts'

/** What is the same at every moment of a run. */
export interface ViewContext {
  /** A short name for each peer. */
  nameOf(peer: string): string
  /** The run's heartbeat timeout, in milliseconds. */
  timeoutMs: number
  totalSteps: number | undefined
  /** The run's length, if that is in tokens of all peers. */
  totalTokens?: number | undefined
  unit?: DataUnit
  algorithm?: string | undefined
  isSecure?: boolean | undefined
}

/** A peer at a moment. Its own records have more than its heartbeats; the newer one counts where both have a value. Pure. */
export function peerState(
  swarm: Swarm,
  record: PeerRecord,
  at: number,
  context: ViewContext,
  leader: PeerRecord | null,
): PeerState {
  const { id, summary, heartbeat, trainer, reported, answered, witnessed } = record
  const { presence, since, isOutOfSight } = presenceAt(swarm, record, at, context.timeoutMs)
  const status = heartbeat?.status
  const exchanges = summary?.exchanges ?? reported?.exchanges ?? witnessed.exchanges
  const staleness = finite(medianStaleness(record))
  const account = accountOf(record)
  return {
    id,
    name: context.nameOf(id),
    known: summary ? 'events' : status ? 'status' : 'partners',
    presence,
    ...(isOutOfSight && { isOutOfSight }),
    ...(presence === 'left' && hasResult(swarm, record) && { hasFinished: true }),
    lastSeenAt: lastSeenAt(record),
    missingSince: since,
    state: summary?.state ?? status?.state ?? 'unknown',
    detail: summary?.detail === undefined ? null : shortened(summary.detail),
    fraction: summary?.fraction ?? null,
    backend: trainer?.backend ?? (status?.backend || null),
    shards: shardsOf(record),
    ...(record.shardCopies && { shardCopies: record.shardCopies }),
    ...stepState(record, since, leader, context),
    tokens: Math.max(summary?.tokens ?? 0, status?.tokens ?? 0),
    tokensPerSecond: presence === 'live' ? finite(account?.isIdle && pace(record) ? 0 : pace(record)) : null,
    loss: finite(record.recentLoss ?? status?.loss),
    validationLoss: finite(
      (presence !== 'live' ? reportedLoss(swarm, id) : undefined) ??
        summary?.validation?.last.loss ??
        account?.heldOut?.loss,
    ),
    // A heartbeat says 0 before the first exchange too.
    staleness: staleness === 0 && exchanges.ok === 0 ? null : staleness,
    exchangePeriod: finite(exchangePeriod(record)),
    copyAge: summary?.copies?.age ?? null,
    consensusDistance: finite(record.recentDistance ?? (summary ? undefined : witnessedDistance(record))),
    trainingShare: finite(summary ? trainingShare(summary) : account?.computing),
    exchanges,
    bytesSent: summary?.bytesSent ?? (reported ? reported.bytesSent + answered.sent : witnessed.sent),
    bytesReceived:
      summary?.bytesReceived ?? (reported ? reported.bytesReceived + answered.received : witnessed.received),
    memory: memoryState(record),
    cost: summary?.cost ? costOf(summary.cost) : null,
    ...sitesState(record),
    ...modelNote(record),
    ...deliveryState(record, context),
    ...(presence === 'live' && waitState(record, at)),
    ...waitingState(record),
    ...(account && { account }),
    warnings: summary?.warnings.total ?? 0,
    lastWarning: summary?.warnings.last ? shortened(summary.warnings.last.message) : null,
  }
}

const shardsOf = ({ summary, heartbeat, shards }: PeerRecord): readonly string[] =>
  [summary?.shards, heartbeat?.status.shards].find(each => each && each.length > 0) ?? shards

/** Returns the final model's loss at a site. Its last heartbeat, and its last validation, may be of an earlier model. */
function reportedLoss({ peers }: Swarm, id: string): number | undefined {
  const { report } = peers.values().find(({ summary }) => summary?.report)?.summary ?? {}
  return report?.sites.find(site => site.id === id)?.after?.loss ?? undefined
}

const stepOf = ({ summary, heartbeat }: PeerRecord): number => Math.max(summary?.step ?? 0, heartbeat?.status.step ?? 0)

/** The furthest host of a first stage or slice, if there is any. */
export function leaderOf(swarm: Swarm): PeerRecord | null {
  const first = Array.from(swarm.peers.values()).filter(record => splitIndexOf(shardsOf(record)[0] ?? '') === 0)
  return first.sort((a, b) => stepOf(b) - stepOf(a) || lastSeenAt(b) - lastSeenAt(a))[0] ?? null
}

function stepState(
  record: PeerRecord,
  missingSince: number | null,
  leader: PeerRecord | null,
  { totalSteps = Infinity, timeoutMs }: ViewContext,
): Pick<PeerState, 'step' | 'updates'> {
  const own = stepOf(record)
  if (!servesOthers({ shards: shardsOf(record) })) return { step: own }
  if (!leader) return { step: Math.min(own, totalSteps), updates: own }
  const wentEarly = !record.summary?.result && (missingSince ?? Infinity) < lastSeenAt(leader) - timeoutMs
  return { step: wentEarly ? Math.min(own, stepOf(leader)) : stepOf(leader), updates: own }
}

function waitingState(record: PeerRecord): Pick<PeerState, 'waitingShares'> {
  const { sites = 0, network = 0 } = (record.summary ? waitingShares(record.summary) : accountOf(record)) ?? {}
  return sites + network > 0 ? { waitingShares: { sites, network } } : {}
}

function deliveryState({ summary, told }: PeerRecord, context: ViewContext): Pick<PeerState, 'delivery'> {
  const delivery = summary?.delivery ?? told?.delivery
  return delivery ? { delivery: { ...delivery, limitText: limitText(delivery, peer => context.nameOf(peer)) } } : {}
}

/** Milliseconds for which a wait that an observer heard of is shown. The next heartbeat may be minutes away. */
const HEARD_WAIT_MS = 30_000

function waitState({ summary, heartbeat }: PeerRecord, at: number): Pick<PeerState, 'wait'> {
  const wait = summary ? summary.waiting : heartbeat?.status.wait && { ...heartbeat.status.wait, time: heartbeat.time }
  if (!wait || (!summary && at - wait.time > HEARD_WAIT_MS)) return {}
  const { reason, sites, time, waitedMs, limitMs = null } = wait
  return {
    wait: {
      reason,
      text: shortened(awaitedText(wait)),
      sites: sites.map(({ name }) => name),
      since: time - waitedMs,
      limitMs,
    },
  }
}

function modelNote({ summary }: PeerRecord): Pick<PeerState, 'modelNote'> {
  const { best, concerns, report } = summary ?? {}
  const overfits = concerns?.some(({ reason }) => reason === 'overfitting') || report?.sites.some(site => site.overfits)
  const sentences = [
    overfits && 'The model overfitted',
    best &&
      `${best.isStart ? 'Training gained nothing. The starting model' : `The model of step ${best.step}`}, in best/, ${best.isUsed ? 'is better and is used' : `has a ${betterText(report?.sites.find(({ id }) => id === summary?.peer)?.criterion)}`}`,
  ].filter(Boolean)
  return sentences.length > 0 ? { modelNote: sentences.join('. ') } : {}
}

function sitesState({ summary }: PeerRecord): Pick<PeerState, 'sites'> {
  const { progress, result } = summary ?? {}
  const notes = shardNotes(result?.shards).join(' ')
  if (!progress && !result?.remedy && !notes) return {}
  return {
    sites: {
      missing: (result?.missing ?? progress?.without ?? []).map(({ name }) => shortened(name)),
      isSplit: Boolean(result?.remedy && result.notSharedWith.length > 0),
      ...(result?.remedy && { remedy: shortened(result.remedy) }),
      ...(notes && { shardNotes: shortened(notes) }),
      done: progress?.done ?? null,
    },
  }
}

function witnessedDistance({ witnessed: { distances } }: PeerRecord): number {
  return distances.reduce((sum, { distance }) => sum + distance, 0) / distances.length
}

function pace({ summary, heartbeat }: PeerRecord): number | undefined {
  if (!summary) return heartbeat?.status.tokensPerSecond
  if (summary.waiting && summary.waiting.reason !== 'behind') return 0
  return summary.state === 'training' ? recentTokensPerSecond(summary) : undefined
}

export function medianStaleness({ recentStaleness, heartbeat }: PeerRecord): number | undefined {
  return recentStaleness.length > 0 ? median([...recentStaleness]) : heartbeat?.status.staleness
}

function exchangePeriod({ exchangeSteps, shards, summary, heartbeat }: PeerRecord): number | undefined {
  // A large swarm's heartbeats report only one exchange each.
  if (!summary && heartbeat?.usualIntervalMs) return undefined
  const [first, last] = [exchangeSteps[0], exchangeSteps.at(-1)]
  if (first === undefined || last === undefined || last <= first) return undefined
  // A peer whose exchanges have stopped coming would otherwise keep the period of its last ones.
  const untilNow = ((summary?.step ?? last) - first) / exchangeSteps.length
  return shards.length * Math.max((last - first) / (exchangeSteps.length - 1), untilNow)
}

/** Returns the staleness of the exchanges that a peer initiated, by its own records or else its heartbeats. */
export function stalenessOf({ summary, reported }: PeerRecord): StalenessCounts {
  return summary?.staleness ?? reported?.staleness ?? noStaleness
}

function memoryState({ memory }: PeerRecord): MemoryState | null {
  if (!memory || memory.limit <= 0) return null
  return { resident: memory.resident, used: 1 - memory.available / memory.limit }
}

/** Everything known about one peer at a moment; undefined if no record names it by then. Pure. */
export function peerDetail(swarm: Swarm, id: string, at: number, context: ViewContext): PeerDetail | undefined {
  const record = swarm.peers.get(id)
  if (!record) return undefined
  const { summary, heartbeat } = record
  const validation = summary?.validation
  const edges = Array.from(swarm.edges.values()).filter(({ a, b }) => a === id || b === id)
  return {
    time: at,
    peer: peerState(swarm, record, at, context, leaderOf(swarm)),
    edges: edges.map(edgeState),
    lossCurve: {
      means: summary?.lossCurve.means.map(finite) ?? [],
      stride: summary?.lossCurve.stride ?? 1,
    },
    learningRate: finite(summary?.lastStep?.learningRate),
    gradientNorm: finite(summary?.lastStep?.gradientNorm),
    stepMs: finite(summary?.lastStep?.stepMs),
    validation: validation
      ? {
          first: validation.first.loss,
          best: validation.best.loss,
          last: validation.last.loss,
          metrics: validation.last.metrics,
        }
      : null,
    staleness: stalenessDistribution(stalenessOf(record)),
    answered: summary?.answered ?? noExchanges,
    checkpoint: summary?.checkpoint
      ? { step: summary.checkpoint.step, path: summary.checkpoint.path, bytes: summary.checkpoint.bytes }
      : null,
    warnings: summary?.warnings.reasons ?? {},
    addresses: heartbeat?.status.addresses ?? [],
  }
}

/** Whether a peer has the run's result. One that recorded elsewhere has it if it shares the model of one that recorded here. */
function hasResult({ peers }: Swarm, { id, summary }: PeerRecord): boolean {
  if (summary) return summary.result !== undefined
  return peers.values().some(other => other.summary?.result?.sharedWith.some(({ peer }) => peer === id))
}
