import type { MissingReason, ReportedSite, RunReport, ShardResult, SiteScores } from '../../core/events/run-report.ts'
import { type MissingSite, type NamedSite, type RunResult, type Telemetry, warn } from '../../core/events/telemetry.ts'
import type { Clock } from '../../core/time/clock.ts'
import { Semaphore } from '../../core/time/semaphore.ts'
import { isLost, namesText, shardNotes } from '../../run/records/result-text.ts'
import { hasSites } from '../../run/specification/sites.ts'
import { shareable } from '../disclosure/disclosure.ts'
import { hashOf } from '../member/common-model.ts'
import type { Ending } from '../member/ending.ts'
import { rulesOf } from '../member/rules.ts'
import { MOST_LISTED } from '../member/site-report.ts'
import type { SwarmMember, SwarmMemberComponents, SwarmMemberInit } from '../member/swarm-member.ts'
import { isLeftOut } from '../member/vitals.ts'
import { hasAutomaticPeriod } from '../progress/mixing.ts'
import type { RunProgress } from '../progress/run-progress.ts'
import { leastQuorum } from '../progress/start-rule.ts'
import { assembledHash } from '../shards/hosting/assemble.ts'
import type { Site } from '../sites/roster.ts'
import { ALL_ASKED, type EndFacts, judgeResult } from './judge-result.ts'
import { closedAccounts, heldBackByLinks, type Missed, type Statement, type WorkFacts } from './missing-work.ts'
import { concludeRefusals, type Refusals } from './refusals.ts'
import { remedyFor } from './remedy.ts'
import { aloneText, failedJoiners, missingPathsText } from './shortfalls.ts'
import { type Lack, sidesOf } from './verdict.ts'

/** The milliseconds between two questions to a site that is not ready, the streams open at once, and a site's attempts. */
const ASKING = { everyMs: 1000, atOnce: 8, attempts: 3 }

/** Milliseconds without a further result, after which a site of a large swarm asks for the rest. */
const QUIET_MS = 30_000

interface ConcludeInit
  extends Pick<SwarmMemberInit, 'specification' | 'name'>,
    Pick<RunProgress, 'plan' | 'pace' | 'roster' | 'reports' | 'ownReport' | 'outcome' | 'earlyEnd'>,
    Pick<RunProgress, 'common' | 'history' | 'comparison' | 'deliveries' | 'accounts' | 'ownProgress'> {
  ending: Ending
  quorum?: number | undefined
  awaitsPartner?: boolean | undefined
  scores: SiteScores
  /** The report that came with the model, if this site got it from a keeper. */
  kept: RunReport | undefined
  shards: readonly ShardResult[] | undefined
  /** Longest wait for the others' results. */
  waitMs: number
}

type Concluded = ConcludeInit & EndFacts & { refusals: Refusals }

/** Finds out who ends with the same model and whose data it lacks, and records that. */
export async function conclude(
  components: SwarmMemberComponents,
  member: SwarmMember,
  init: ConcludeInit,
  signal: AbortSignal,
): Promise<RunResult> {
  const { telemetry, transport, clock } = components
  const { roster, common, pace, outcome, ending, shards } = init
  const model = shards && member.hosting.versions ? assembledHash(shards) : await hashOf(common, clock)
  const isDistinct = pace.sites !== 'replaceable'
  const nameOf = (peer: string): string => roster.named(peer).name
  const refusals = concludeRefusals(member.averaging.refused, init.specification, { telemetry, nameOf })
  const lacks = isDistinct ? [...ownAbsence(transport.id, member, init), ...missingOthers(member, init, refusals)] : []
  const own = lacks.slice(0, MOST_LISTED)
  const account = init.accounts.close(init.scores)
  const statement = { account, missed: isDistinct ? missedHere(transport.id, init) : [] }
  const scores = shareable(init.scores)
  init.ownReport.tell({ result: { model, quorum: init.quorum, scores, missing: own, ...statement } })
  if (roster.isLarge) await hearOthers(clock, init, signal)
  await askOthers(clock, init, signal)
  init.deliveries.conclude()
  const views = new Map<string, readonly Lack[]>(member.hasText ? [[transport.id, own]] : [])
  const statements = new Map<string, Statement>(member.hasText ? [[transport.id, statement]] : [])
  for (const { peer, report } of roster.withData) {
    if (report?.result?.model !== model) continue
    statements.set(peer, report.result)
    if (hasSites(pace)) views.set(peer, report.result.missing)
  }
  const work = {
    statements,
    isReplicated: common.isReplicated,
    sharesSteps: common.sharesSteps,
    linksCost: linksCostOf(init),
  }
  init.accounts.closed = closedAccounts(work)
  const sites = roster.sites.map(site => ({
    ...site,
    name: nameOf(site.peer),
    isPresent: roster.isPresent(site),
    isRefused: member.averaging.refused.has(site.peer),
    hasSameFrozen: init.comparison.frozen.agreesWith(site),
  }))
  const earlier = outcome.result?.model === model ? outcome.result : undefined
  const watchers = roster.isLarge ? roster.hops : Infinity
  const run = { model, shards, ending, isDistinct, ...work }
  const facts = { ...run, self: roster.named(transport.id), sites, earlier, views, watchers }
  const found = init.kept ? resultOfReport(init.kept, transport.id, init) : judgeResult(facts)
  const result = { ...found, remedy: remedyOf(found, member, { ...init, ...facts, refusals }) }
  warnOf(result, ending, telemetry)
  outcome.record(result)
  return result
}

function linksCostOf({ specification, pace, common, earlyEnd }: ConcludeInit): WorkFacts['linksCost'] {
  // A run that was stopped early did not lack time.
  const isAtDeadline = pace.mode === 'deadline' && earlyEnd.stoppedAt === undefined
  if (!isAtDeadline || pace.sites === 'replaceable' || common.isReplicated) return undefined
  // A budget of tokens is spent however long the sites wait, and a period that the user has set is no fault of the links.
  if (common.hasAveragingRounds) return specification.time === undefined ? undefined : 'steps'
  return hasAutomaticPeriod(specification) ? 'exchanges' : undefined
}

function remedyOf(found: Omit<RunResult, 'remedy'>, { membership }: SwarmMember, init: Concluded): string | null {
  const { roster, comparison, accounts, ending, self } = init
  const quorum = Math.max(init.quorum ?? 1, ...roster.sites.map(({ report }) => report?.result?.quorum ?? 1))
  const alone = init.kept || init.earlier ? undefined : aloneText(found, roster, leastQuorum(init))
  const isDivided = found.notSharedWith.length > 0
  const paths = ending.expectsMean ? missingPathsText({ self: self.peer, roster, membership }, isDivided) : undefined
  const missing = found.missing.filter(isLost)
  const holders = [...accounts.closed].map(([id, account]) => ({ id, name: roster.named(id).name, account }))
  const data = accounts.judgeData(holders.filter(({ id }) => !found.missing.some(({ peer }) => peer === id)))
  const links = heldBackByLinks(init).length > 0 ? rulesOf(init.specification) : undefined
  const advice =
    comparison.remedy ?? paths ?? alone ?? remedyFor({ ...found, missing }, { ...init, quorum, links }) ?? data ?? null
  return advice && partitionText(init) + advice
}

function warnOf({ notSharedWith, missing, shards, remedy }: RunResult, ending: Ending, telemetry: Telemetry): void {
  if (ending.expectsMean && notSharedWith.length > 0) {
    const message = `There is no common final mean with ${namesText(notSharedWith)}, so the sites end with different models`
    warn(telemetry, 'final-mean-missed', missing.some(isLost) ? message : `${message}. ${remedy}`)
  }
  if (shards?.some(({ hash }) => hash === null)) warn(telemetry, 'parts-missing', `${shardNotes(shards)[0]} ${remedy}`)
}

/** Derives the result from a keeper's report, for a site that did not see how the run ended. */
function resultOfReport({ model, sites }: RunReport, self: string, init: ConcludeInit): Omit<RunResult, 'remedy'> {
  const named = ({ id, name }: ReportedSite): NamedSite => ({ peer: id, name })
  const others = sites.filter(({ id }) => id !== self)
  const sharedWith = others.filter(site => !site.otherModel).map(named)
  const missing = sites.flatMap(site => (site.missing ? { ...named(site), reason: site.missing } : []))
  if (others.length === sites.length) missing.push({ ...init.roster.named(self), reason: 'late' })
  const notSharedWith = others.filter(site => site.otherModel).map(named)
  return { model, finalMean: sharedWith.length > 1, sharedWith, notSharedWith, missing }
}

function missingOthers(member: SwarmMember, init: ConcludeInit, refusals: Refusals): MissingSite[] {
  const { roster, history } = init
  const failed = failedJoiners(roster, leastQuorum(init))
  return roster.withData.flatMap(site => {
    const lack = site.hasParticipated || (roster.isLarge && site.hasFinished) ? history.lackOf(site.peer) : undefined
    const isRefused = member.averaging.refused.has(site.peer) || refusals.sites.includes(site.peer)
    const refused = isRefused ? 'not-averaged' : undefined
    const withoutSteps = failed.includes(site) ? 'absent' : refused
    const reason = isLeftOut(site) ? 'differs' : lack ? (site.gone?.reason ?? lack) : withoutSteps
    return reason ? { ...roster.named(site.peer), reason } : []
  })
}

/** Returns the shares of the run that this site and the others were out of, as far as this one has seen. */
function missedHere(self: string, { history }: ConcludeInit): Missed[] {
  const share = Math.round(100 * (1 - history.ownShare)) / 100
  const others = history.missed().sort((a, b) => b.share - a.share)
  const reason = history.version.sites[self]?.gap?.reason ?? 'late'
  return [...(share > 0 ? [{ peer: self, share, reason }] : []), ...others].slice(0, MOST_LISTED)
}

/** Why the model may lack this site's own data, as far as it knows, also from the version of a model that it took. */
function ownAbsence(self: string, member: SwarmMember, init: ConcludeInit): MissingSite[] {
  const { roster, outcome } = init
  const reason = member.isLeftOut ? 'differs' : ownLack(self, init)
  return reason
    ? [{ ...roster.named(self), reason }]
    : (outcome.result?.missing.filter(({ peer }) => peer === self) ?? [])
}

/** Returns why the model lacks this site's work, by what only the site itself can know. */
function ownLack(self: string, init: ConcludeInit): MissingReason | undefined {
  const { ownProgress, history, ending, deliveries, roster } = init
  if (ownProgress.isTooLate) return 'late'
  if (ending.isMean && ending.isEarly) return 'stopped-early'
  const isUndelivered = deliveries.own?.isLow && roster.withData.length > 0
  return history.lackOf(self) ?? (isUndelivered ? 'not-averaged' : undefined)
}

function partitionText({ views, roster }: Concluded): string {
  const sides = sidesOf(views).map(side => `(${namesText(side.map(peer => roster.named(peer)))})`)
  const listed = sides.length > 4 ? `${sides.length} groups` : sides.join(' and ')
  return sides.length > 1 ? `The network was split into ${listed}. ` : ''
}

/** Sends this site's result to all at once, and waits for theirs as long as more arrive. This is for a large swarm. */
async function hearOthers(clock: Clock, { roster, reports, waitMs }: ConcludeInit, signal: AbortSignal): Promise<void> {
  await reports.broadcast()
  const unheard = (): number =>
    roster.sites.filter(site => site.hasFinished && roster.isPresent(site) && !site.report?.result).length
  let [least, end] = [Infinity, Infinity]
  for (; least > 0 && clock.now() < end; await clock.sleep(ASKING.everyMs, signal))
    if (unheard() < least) [least, end] = [unheard(), clock.now() + Math.min(waitMs, QUIET_MS)]
}

async function askOthers(clock: Clock, init: ConcludeInit, signal: AbortSignal): Promise<void> {
  const { roster, reports, ending, shards, waitMs } = init
  const isCrowded = (shards ? roster.sites : ending.isMean ? ending.members : []).length > ALL_ASKED
  const unheard = roster.sites.filter(site => !site.report?.result && roster.isPresent(site))
  const asked = roster.isLarge ? unheard.slice(0, ALL_ASKED) : isCrowded ? roster.followed() : roster.sites
  const end = clock.now() + waitMs
  const streams = new Semaphore(ASKING.atOnce)
  const ask = async (site: Site): Promise<void> => {
    let failures = 0
    const swap = async (): Promise<boolean> =>
      clock.now() < end &&
      roster.isPresent(site) &&
      ((await reports.exchangeReports(site.peer, signal)) ||
        (site.report !== undefined && ++failures < ASKING.attempts))
    while ((await streams.run(swap)) && !site.report?.result) {
      const next = clock.now() + ASKING.everyMs
      while (!site.report?.result && clock.now() < next && !signal.aborted)
        await roster.changed.wait(ASKING.everyMs, signal)
      if (site.report?.result) return
    }
  }
  const isEnding = (site: Site): boolean =>
    ending.expectsMean
      ? ending.members.includes(site.peer) || (isLeftOut(site) && site.hasFinished)
      : site.hasFinished && site.hasParticipated
  await Promise.all(asked.filter(site => (shards ? site.hasFinished : isEnding(site))).map(ask))
}
