import type { Account } from '../../core/events/account.ts'
import type { SiteDelivery } from '../../core/events/delivery.ts'
import {
  ALL_PEERS,
  type CallsEvent,
  type CheckpointEvent,
  type ConcernsEvent,
  type CopyEvent,
  type EvaluationEvent,
  type ExchangeEvent,
  type FinalMeanEvent,
  type MembershipEvent,
  type ProgressEvent,
  type Recorded,
  type ReportEvent,
  type RunResult,
  type StateEvent,
  type StepEvent,
  type WarningEvent,
} from '../../core/events/telemetry.ts'
import type { Wait } from '../../core/events/wait.ts'
import { isExpert } from '../../core/model/shard-layout.ts'
import { addCost, type CostTotals, noCost } from './cost-totals.ts'
import { addToCurve, type Curve, emptyCurve } from './curve.ts'
import { addExchange, type ExchangeTotals, emptyTotals } from './exchange-totals.ts'
import { countOf } from './merge-events.ts'

/**
 * A summary of one peer's events. Its size does not grow with the run, so that a progress view, the demo, `inspect` and
 * the dashboard can hold one for every peer.
 */
export interface PeerSummary extends ExchangeTotals {
  readonly peer: string
  readonly state: StateEvent['state']
  readonly detail: string | undefined
  /** The progress of the task in `detail`, in [0, 1]. */
  readonly fraction: number | undefined
  /** Milliseconds since the Unix epoch of the first and the latest event. */
  readonly firstTime: number
  readonly lastTime: number
  /** The names of the shards that the peer hosts; none before its trainer is ready. */
  readonly shards: readonly string[]
  /** The number of local steps finished. */
  readonly step: number
  /** The number of tokens this peer has trained on. */
  readonly tokens: number
  /** The latest step, for its loss, learning rate and gradient norm. */
  readonly lastStep: StepEvent | undefined
  /** Training loss over all steps seen. */
  readonly lossCurve: Curve
  readonly validation: ValidationSummary | undefined
  readonly pace: StepTimes
  readonly cost?: CostTotals
  /** Root mean square difference of the two peers' parameters in the latest exchange. */
  readonly distance: number | undefined
  /** How often each shard was averaged, under the algorithms that set `ExchangeEvent.covered`. */
  readonly averaged?: Readonly<Record<string, number>> | undefined
  readonly membership: MembershipSummary
  /** The peer's copies of experts that other peers train; undefined if it had none. */
  readonly copies: CopySummary | undefined
  /** The calls between this peer and the next stage of the model; undefined if there were none. */
  readonly calls: CallSummary | undefined
  readonly checkpoint: CheckpointEvent | undefined
  /** The exact average at the end. Undefined until the run is over, and if this peer stayed with its own parameters. */
  readonly finalMean: FinalMeanEvent | undefined
  /** The run's progress, only where sites train together or until a deadline. */
  readonly progress?: ProgressEvent | undefined
  /** How much of the site's learning reaches the shared model, only under `sparse` averaging. */
  readonly delivery?: SiteDelivery | undefined
  /** The latest account of this session. */
  readonly account?: Account | undefined
  /** The wait that the peer last reported, while it lasts. */
  readonly waiting?: (Wait & { time: number }) | undefined
  /** The run's final model and who shares it; undefined until the run is over. */
  readonly result?: RunResult | undefined
  readonly report?: ReportEvent | undefined
  readonly best?: StateEvent['best']
  readonly concerns?: ConcernsEvent['concerns'] | undefined
  readonly warnings: WarningSummary
}

interface ValidationSummary {
  readonly first: EvaluationEvent
  readonly last: EvaluationEvent
  /** The evaluation with the lowest loss so far. */
  readonly best: EvaluationEvent
}

/** Time and tokens of steps after the warm-up. */
interface StepTimes {
  /** Steps since the peer (re)started, warm-up included. */
  readonly steps: number
  readonly stepMs: number
  readonly wallMs: number
  /** The milliseconds of `wallMs` spent waiting for sites, and for the network: see `Waited`. */
  readonly sitesMs?: number
  readonly networkMs?: number
  /** Tokens of the counted steps. */
  readonly tokens: number
  /** Exponential mean of `wallMs` over about the last 20 steps, from the first step on. */
  readonly recentWallMs: number | undefined
  /** Tokens of the latest step. */
  readonly tokensPerStep: number
  /**
   * Three steps to measure the pace by: about half a minute ago, about a quarter of a minute ago, and the latest.
   * Evaluations and pauses between them count.
   */
  readonly marks: readonly [before: Mark, since: Mark, latest: Mark] | undefined
}

interface Mark {
  readonly time: number
  readonly step: number
  /** The tokens of all peers; 0 where the run's length is in steps. */
  readonly swarmTokens: number
}

interface MembershipSummary {
  /** The number of live peers, this one included. */
  readonly live: number
  readonly joined: number
  readonly left: number
  readonly lost: number
}

interface CopySummary {
  readonly renewed: number
  readonly failed: number
  /** The number of local steps for which the latest copy had been used when it was renewed. */
  readonly age: number
}

/** The calls that the peer made, and the number that it answered (`served`). */
interface CallSummary {
  readonly served: number
  readonly ok: number
  readonly failed: number
  /** The mean time of a successful call, in milliseconds. */
  readonly ms: number
}

interface WarningSummary {
  readonly total: number
  readonly last: WarningEvent | undefined
  readonly reasons: Readonly<Record<string, number>>
}

/**
 * The number of steps that count as warm-up. A session's first steps compile, fault memory in and fill caches, so they
 * are slower than those that follow.
 */
const WARM_UP_STEPS = 10
const RECENT_STEPS = 20
const MAX_REASONS = 32

/** Milliseconds between two marks. */
const MARK_EVERY_MS = 15_000

const noPace: StepTimes = {
  steps: 0,
  stepMs: 0,
  wallMs: 0,
  tokens: 0,
  recentWallMs: undefined,
  tokensPerStep: 0,
  marks: undefined,
}

function emptySummary(peer: string, time: number): PeerSummary {
  return {
    peer,
    state: 'starting',
    detail: undefined,
    fraction: undefined,
    firstTime: time,
    lastTime: time,
    shards: [],
    step: 0,
    tokens: 0,
    lastStep: undefined,
    lossCurve: emptyCurve,
    validation: undefined,
    pace: noPace,
    cost: noCost,
    ...emptyTotals,
    distance: undefined,
    membership: { live: 1, joined: 0, left: 0, lost: 0 },
    copies: undefined,
    calls: undefined,
    checkpoint: undefined,
    finalMean: undefined,
    warnings: { total: 0, last: undefined, reasons: {} },
  }
}

/** Returns the summary after one more event. Pure; `state` is undefined before the first. */
export function summarize(state: PeerSummary | undefined, event: Recorded): PeerSummary {
  const before = state ?? emptySummary(event.by, event.time)
  return { ...before, lastTime: event.time, ...changes(before, event) }
}

function changes(state: PeerSummary, event: Recorded): Partial<PeerSummary> {
  switch (event.type) {
    case 'step':
      return afterStep(state, event)
    case 'exchange':
      return afterExchange(state, event)
    case 'membership':
      return { membership: afterMembership(state.membership, event) }
    case 'state':
      // After a restart in the same event log, the pace is that of the new session.
      return {
        state: event.state,
        detail: event.detail,
        fraction: event.fraction,
        ...(event.state === 'starting' ? { pace: noPace } : {}),
        ...(event.state === 'paused' && { pace: { ...state.pace, marks: undefined } }),
        ...(event.state === 'starting' && state.result && { result: undefined, report: undefined }),
        ...(event.state === 'starting' && state.concerns && { concerns: undefined }),
        ...(event.state === 'starting' && state.account && { account: undefined }),
        ...(event.state === 'starting' && state.best && { best: undefined }),
        ...(event.best && { best: event.best }),
        ...(state.waiting && { waiting: undefined }),
        ...event.resumed,
        ...(event.shards && { shards: event.shards }),
      }
    case 'checkpoint':
      return { checkpoint: event }
    case 'evaluation':
      return { validation: afterEvaluation(state.validation, event) }
    case 'final-mean':
      return { finalMean: event }
    case 'waiting':
      return { waiting: event.wait && { ...event.wait, time: event.time } }
    case 'delivery':
      return event.peer === event.by ? { delivery: event.delivery } : {}
    case 'account':
      return { account: event.account }
    case 'concerns':
      return { concerns: event.concerns }
    case 'progress':
      return { progress: event }
    case 'result': {
      const { type: _type, time: _time, by: _by, ...result } = event
      return { result }
    }
    case 'report':
      return { report: event }
    case 'copy':
      return { copies: afterCopy(state.copies, event) }
    case 'calls':
      return {
        calls: afterCalls(state.calls, event),
        bytesSent: state.bytesSent + event.bytesSent,
        bytesReceived: state.bytesReceived + event.bytesReceived,
      }
    case 'warning':
      return { warnings: afterWarning(state.warnings, event) }
    case 'cost':
      return { cost: addCost(state.cost ?? noCost, event) }
    case 'trainer':
      return { shards: event.shards }
    case 'answer':
    case 'pipeline':
    case 'feedback':
    case 'shard-copy':
    case 'transfer':
    case 'order':
    case 'incident':
    case 'memory':
    case 'peer':
    case 'status':
      return {}
  }
}

function afterStep(state: PeerSummary, event: Recorded<StepEvent>): Partial<PeerSummary> {
  return {
    step: event.step,
    tokens: event.tokens,
    lastStep: event,
    lossCurve: addToCurve(state.lossCurve, event.loss),
    pace: afterStepPace(state, event),
  }
}

function afterStepPace({ pace, tokens, lastStep }: PeerSummary, event: Recorded<StepEvent>): StepTimes {
  const count = countOf(event)
  const steps = pace.steps + count
  // At a log's first step, this session's tokens cannot be separated from those of the checkpoint that it resumed.
  const tokensPerStep = lastStep ? Math.max(0, event.tokens - tokens) / count : pace.tokensPerStep
  const recent = pace.recentWallMs ?? event.wallMs
  const counted = steps > WARM_UP_STEPS
  const total = (each = 0): number => (counted ? count * each : 0)
  return {
    steps,
    stepMs: pace.stepMs + total(event.stepMs),
    wallMs: pace.wallMs + total(event.wallMs),
    sitesMs: (pace.sitesMs ?? 0) + total(event.waited?.sitesMs),
    networkMs: (pace.networkMs ?? 0) + total(event.waited?.networkMs),
    tokens: pace.tokens + total(tokensPerStep),
    recentWallMs: recent + (event.wallMs - recent) / Math.min(steps, RECENT_STEPS),
    tokensPerStep,
    marks: afterStepMarks(pace.marks, event),
  }
}

function afterStepMarks(
  marks: StepTimes['marks'],
  { time, step, swarmTokens = 0 }: Recorded<StepEvent>,
): StepTimes['marks'] {
  const latest = { time, step, swarmTokens }
  if (!marks) return [latest, latest, latest]
  const [before, since] = marks
  return time - since.time < MARK_EVERY_MS ? [before, since, latest] : [since, latest, latest]
}

function afterCopy({ renewed, failed, age }: CopySummary = { renewed: 0, failed: 0, age: 0 }, event: CopyEvent) {
  return event.outcome === 'ok'
    ? { renewed: renewed + countOf(event), failed, age: event.age }
    : { renewed, failed: failed + countOf(event), age: Math.max(age, event.age) }
}

function afterCalls(before: CallSummary = { served: 0, ok: 0, failed: 0, ms: 0 }, event: CallsEvent): CallSummary {
  if (event.role === 'responder') return { ...before, served: before.served + countOf(event) }
  const ok = before.ok + countOf(event)
  const ms = before.ms * before.ok + event.ms.reduce((sum, each) => sum + each * (countOf(event) / event.ms.length), 0)
  return { ...before, ok, failed: before.failed + event.failed, ms: ms / Math.max(1, ok) }
}

function afterExchange(state: PeerSummary, event: ExchangeEvent): Partial<PeerSummary> {
  const known = event.outcome === 'ok' && event.partner !== ALL_PEERS
  const covered = known && state.shards.includes(event.shard) && event.covered
  const times = covered && (state.averaged?.[event.shard] ?? 0) + covered * countOf(event)
  return {
    ...addExchange(state, event),
    distance: known ? event.distance : state.distance,
    ...(times && { averaged: { ...state.averaged, [event.shard]: times } }),
  }
}

function afterMembership(before: MembershipSummary, event: MembershipEvent): MembershipSummary {
  return { ...before, live: event.live, [event.change]: before[event.change] + countOf(event) }
}

function afterEvaluation(before: ValidationSummary | undefined, event: EvaluationEvent): ValidationSummary {
  if (!before) return { first: event, last: event, best: event }
  return { first: before.first, last: event, best: event.loss < before.best.loss ? event : before.best }
}

function afterWarning(before: WarningSummary, event: WarningEvent): WarningSummary {
  const known = Object.hasOwn(before.reasons, event.reason)
  const room = known || Object.keys(before.reasons).length < MAX_REASONS
  const reason = room ? event.reason : 'other'
  return {
    total: before.total + countOf(event),
    last: event,
    reasons: { ...before.reasons, [reason]: (before.reasons[reason] ?? 0) + countOf(event) },
  }
}

/**
 * Returns how often the peer has averaged all that it hosts, which is as often as its least averaged shard. Exchanges that
 * cover part of a shard count for that part. The final mean is not counted.
 */
export function timesAveraged({ shards, averaged }: PeerSummary): number | undefined {
  if (!averaged) return undefined
  // An expert's only host has nobody to average it with.
  return Math.min(...shards.flatMap(shard => averaged[shard] ?? (isExpert(shard) ? [] : 0)))
}

/** Returns the share of the wall time after warm-up that steps took, in [0, 1]; undefined during warm-up. */
export function trainingShare({ pace }: PeerSummary): number | undefined {
  return pace.wallMs > 0 ? pace.stepMs / pace.wallMs : undefined
}

/** Returns the shares of the wall time after warm-up in which the peer waited for another site, and for the network. */
export function waitingShares({ pace }: PeerSummary): { sites: number; network: number } | undefined {
  const { wallMs, sitesMs = 0, networkMs = 0 } = pace
  return wallMs > 0 ? { sites: Math.min(1, sitesMs / wallMs), network: Math.min(1, networkMs / wallMs) } : undefined
}

/** Returns the tokens per second of wall time after warm-up; undefined during warm-up. */
export function tokensPerSecond({ pace }: PeerSummary): number | undefined {
  return pace.wallMs > 0 ? (pace.tokens * 1000) / pace.wallMs : undefined
}

/** Returns the tokens per second over about the last 20 steps, for a live view. */
export function recentTokensPerSecond({ pace }: PeerSummary): number | undefined {
  return pace.recentWallMs && pace.tokensPerStep ? (pace.tokensPerStep * 1000) / pace.recentWallMs : undefined
}
