import type { PeerId } from '../../network/transport.ts'
import { peerLimit } from '../../run/specification/peer-limit.ts'
import { runId } from '../../run/specification/run-id.ts'
import { obstacleToPacing } from '../../run/specification/sites.ts'
import { Disclosure, type DisclosureComponents, type DisclosureInit } from '../disclosure/disclosure.ts'
import type { CommonModel } from '../member/common-model.ts'
import { type FinishInit, lingerMs } from '../member/ending.ts'
import { rulesOf } from '../member/rules.ts'
import type { SiteReport } from '../member/site-report.ts'
import type { SwarmMember, SwarmMemberComponents, SwarmMemberInit } from '../member/swarm-member.ts'
import { SiteComparison } from '../sites/comparison/site-comparison.ts'
import { Following } from '../sites/following.ts'
import { Roster, type Site } from '../sites/roster.ts'
import { SitePlan } from '../sites/site-plan.ts'
import { SiteReports } from '../sites/site-reports.ts'
import { Majority } from '../sites/versions/majority.ts'
import { ModelVersionTracker } from '../sites/versions/model-version-tracker.ts'
import { PeerModelTracker } from '../sites/versions/peer-model-tracker.ts'
import { Accounts } from './accounts.ts'
import { CurrentWait } from './current-wait.ts'
import { Deliveries } from './deliveries.ts'
import { Divergences } from './divergences.ts'
import { EarlyEnd } from './early-end.ts'
import { Lag, type LagCause } from './lag.ts'
import { LoopAgreement } from './loop-agreement.ts'
import { Mixing } from './mixing.ts'
import { PACE_POLICIES } from './pace-policies.ts'
import { Pacer } from './pacer.ts'
import { ProgressLog } from './progress-log.ts'
import { RoundTrips } from './round-trips.ts'
import { StepScaler } from './step-scaler.ts'
import { SumTally } from './sum-tally.ts'
import { WaitTimes } from './wait-times.ts'
import { WeightWarnings } from './weight-warnings.ts'

export interface TrackersComponents extends SwarmMemberComponents, Omit<DisclosureComponents, 'trainer'> {
  member: SwarmMember
  common: CommonModel
  /** Called when this site cannot follow the others by averaging. */
  onLagging(cause: LagCause): void
  /** Returns the expected milliseconds that will follow the last step. */
  endingMs(): number
}

/** The calls from the trackers to the three objects that stand on them, which `openProgress` builds afterwards. */
interface TrackersHooks {
  /** Fires after the site's last step. */
  training: AbortSignal
  own(): SiteReport
  publish(): void
  onReport(peer: PeerId, report: SiteReport): void
  onWait(site: Site, ms: number, waitedMs: number): void
}

export type ProgressInit = SwarmMemberInit & DisclosureInit & FinishInit

/** The objects that know a site's place in its run, by the names under which other code asks for them. */
export type Trackers = ReturnType<typeof openTrackers>

/** Builds the objects that each know one thing about a site's place in its run, and connects them. */
export function openTrackers(components: TrackersComponents & TrackersHooks, init: ProgressInit) {
  const { member, common, onLagging, telemetry, clock } = components
  const self = components.transport.id
  const awayMs = lingerMs(init)
  const { specification: run } = init
  const saved = init.resumed?.progress
  const { membership, reputation, others } = member
  const counters = { step: () => member.progress.step, swarmTokens: () => member.progress.tokens + others.total }
  const disclosure = new Disclosure(components, init, rulesOf(run).isMasked)
  const plan = new SitePlan({ ...components, ...counters, disclosure }, run, saved)
  const isLive = (peer: PeerId): boolean => membership.get(peer) !== undefined
  const roster: Roster = new Roster(
    {
      self,
      name: init.name,
      clock,
      isLive,
      isProven: peer => reputation.isProven(peer),
      isApart: peer => models.isApart(peer),
      isCompared: peer => models.hasAsked(peer) || !models.areCompared,
    },
    {
      most: run.limits.peers,
      known: init.alone ? [] : saved?.sites,
      gossips: !common.hasAveragingRounds && !common.isReplicated && !obstacleToPacing(run),
    },
  )
  const { pace } = plan
  const waits: WaitTimes = new WaitTimes({
    clock,
    waitsForNetwork: () => mixing.isWaiting,
    hasAveragingRounds: () => common.hasAveragingRounds,
  })
  const sums = new SumTally(telemetry)
  // In a large swarm, waits change all the time, and travel with the next report.
  const onChange = (): void => {
    if (!roster.isLarge) reports.publish()
  }
  const waiting = new CurrentWait({ ...components, membership, onChange })
  const onEnded = (): void => {
    components.publish()
    log.note({ now: true })
  }
  const earlyEnd = new EarlyEnd({ self, telemetry, member, plan, roster, onEnded }, run, saved)
  const reports: SiteReports = new SiteReports({
    ...components,
    run: runId(run),
    claimFor: peer => models.claimFor(peer),
    isFull: () => membership.hasAtLeast(peerLimit(run).most),
  })
  const history: ModelVersionTracker = new ModelVersionTracker(
    {
      ...counters,
      self,
      plan,
      roster,
      averagesGradients: common.sharesSteps,
      isUnmixed: peer => models.isUnmixed(peer),
      lateSteps: (): number | undefined => deliveries.own?.lateSteps,
    },
    saved,
  )
  const needsReports = (): boolean => {
    const isEnding = member.life.hasFinished && roster.isLarge
    return pace.mode !== 'free' || pace.servesSites || earlyEnd.watchesLosses || plan.isOwnLoop || isEnding
  }
  const following = new Following({ ...components, roster, reports, needsReports })
  const divergences = new Divergences({ ...components, member, roster, reports, pace })
  const lag = new Lag({ member, common, plan, roster, history }, run)
  const onBehind = (): void => {
    if (!member.isLeftOut) onLagging('behind')
  }
  const models: PeerModelTracker = new PeerModelTracker(
    { ...components, member, roster, history, reports, pace, onBehind, tolerance: () => lag.tolerance },
    init,
  )
  const majority =
    pace.sites === 'replaceable'
      ? undefined
      : new Majority({ ...components, roster, history }, 1000 * run.heartbeat.interval)
  const onStopAgreed = (): void => {
    if (member.life.isUnderWay) earlyEnd.stop('vote')
  }
  const comparison = new SiteComparison({ ...components, member, roster, reports, disclosure, onStopAgreed }, init)
  const agreement = new LoopAgreement(
    { ...components, plan, roster, history, disclosure, publish: () => reports.publish() },
    init.introducer,
  )
  const scaler = new StepScaler({ ...components, plan, roster, disclosure, reputation }, run)
  const weights = new WeightWarnings({ ...components, plan, roster }, run)
  const deliveries: Deliveries = new Deliveries({
    ...components,
    self,
    roster,
    measure: () => common.delivery,
    publish: () => reports.publish(),
    ask: peer => void reports.exchangeReports(peer, components.training),
  })
  const roundTrips = new RoundTrips({ clock, ask: peer => reports.exchangeReports(peer, components.training) })
  const accounts = new Accounts(
    { ...components, self, plan, roster, waits, roundTrips, history, deliveries, disclosure },
    run,
  )
  const log = new ProgressLog({ ...components, plan, roster, accounts })
  const pacer = new Pacer(
    { ...components, plan, roster, self, waiting, isAwaitedBy: ({ report }) => common.isAwaitedBy(report) },
    {
      patienceMs: { away: awayMs, present: Math.max(awayMs, 1000 * run.heartbeat.timeout) },
      isSynchronous: common.hasAveragingRounds,
      isInAveragingRounds: ({ peer }) => !common.sharesSteps || membership.hosts(member.hosts[0]!).includes(peer),
    },
  )
  const mixing = new Mixing({ ...components, member, plan, waits, onChange }, init)
  const policy = PACE_POLICIES[pace.mode]({ plan, roster, member, common, pacer, mixing })
  membership.watch(({ change, peer }) => change === 'joined' || roster.onAbsent(peer))
  membership.watch(() => following.update())
  const sites = { member, common, plan, pace, roster, reports, following, history, models, majority, comparison }
  const pacing = { pacer, policy, lag, onLagging, waits, waiting, mixing, earlyEnd, accounts }
  return { ...sites, ...pacing, disclosure, sums, deliveries, divergences, scaler, weights, log, agreement } as const
}
