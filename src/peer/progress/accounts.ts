import type { StepReport } from '../../compute/trainer/trainer.ts'
import { type Account, accountSchema } from '../../core/events/account.ts'
import type { SiteScores } from '../../core/events/run-report.ts'
import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import type { WarningReason } from '../../core/events/warnings.ts'
import { heldOutOf, unlearnedSites, unlearnedText } from '../../core/mesh/held-out.ts'
import {
  type AccountedSite,
  HELD_UP,
  type HoldUp,
  holdUpOf,
  holdUpRemedy,
  holdUpText,
  waitedShare,
} from '../../core/mesh/hold-up.ts'
import { FEWEST_COMPARED } from '../../core/mesh/margins.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { PeerId } from '../../network/transport.ts'
import { undeliveredText } from '../../run/records/delivery-text.ts'
import { namesText } from '../../run/records/result-text.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { Disclosure } from '../disclosure/disclosure.ts'
import type { CommonModel } from '../member/common-model.ts'
import { rulesOf } from '../member/rules.ts'
import type { SwarmMember } from '../member/swarm-member.ts'
import { isLeftOut } from '../member/vitals.ts'
import type { Roster } from '../sites/roster.ts'
import type { SitePlan } from '../sites/site-plan.ts'
import type { ModelVersionTracker } from '../sites/versions/model-version-tracker.ts'
import type { Deliveries } from './deliveries.ts'
import type { RoundTrips } from './round-trips.ts'
import { sitesLeftOut } from './sites-left-out.ts'
import type { WaitTimes } from './wait-times.ts'

/** The milliseconds between two renewals of the account, and between two records of it. */
const MS = { renewal: 1000, record: 10_000 }

/** The seconds that sites get to compare their links, before the network as a whole is blamed. */
const COMPARED_SECONDS = 60

/** The model learns a minority's classes last, so no site's data is judged before this share of the run. */
const JUDGED_FROM = 0.5

/** Something to warn of, once for each `subject`. `about` is the site that it names, if that may change. */
interface Finding {
  subject: string
  about?: PeerId
  reason: WarningReason
  message: string
}

const dataFinding = ({ id, name }: AccountedSite): Finding => ({
  subject: `data ${id}`,
  reason: 'data-not-learned',
  message: unlearnedText(name),
})

interface AccountsComponents {
  self: PeerId
  clock: Pick<Clock, 'now'>
  telemetry: Telemetry
  member: Pick<SwarmMember, 'membership' | 'life' | 'hasText'>
  common: Pick<CommonModel, 'pacing' | 'isReplicated'>
  plan: Pick<SitePlan, 'done' | 'pace'>
  roster: Roster
  waits: WaitTimes
  roundTrips: RoundTrips
  history: Pick<ModelVersionTracker, 'ownShare' | 'unmixedShare'>
  deliveries: Pick<Deliveries, 'own' | 'isSettled'>
  disclosure: Pick<Disclosure, 'allows'>
}

/**
 * Keeps this site's account, sends it with the heartbeats, and warns of what follows from all sites' accounts. The
 * verdicts themselves are pure functions, which the dashboard and the report call too.
 */
export class Accounts {
  /** This site's latest account; undefined before its first step. */
  own: Account | undefined
  /** What holds the run up, as of the latest renewal. */
  holdUp: HoldUp | undefined
  /** The accounts of the sites that hold the final model, once they have exchanged their results. */
  closed: ReadonlyMap<PeerId, Account> = new Map()
  readonly #c: AccountsComponents
  readonly #run: RunSpecification
  #findings: Pick<Account, 'heldOut' | 'hasSpike'> = {}
  #at = { renewal: -Infinity, record: -Infinity }
  #slowLink: PeerId | undefined
  /** The findings at the last record, and the subjects that the user has been warned of. */
  #found = new Set<string>()
  readonly #told = new Set<string>()

  constructor(components: AccountsComponents, run: RunSpecification) {
    this.#c = components
    this.#run = run
  }

  onStep(report: StepReport, tokens: number): void {
    this.#c.waits.onStep(report.stepMs, tokens || 1)
    this.renew(this.own?.isIdle)
  }

  onScores(scores: SiteScores): void {
    this.#findings.heldOut = heldOutOf(scores)
  }

  onSpike(holds: boolean): void {
    this.#findings.hasSpike = holds || undefined
    this.renew(true)
  }

  /** Renews the account if that is due. A site that stands still makes no step, so call it at any sign of life. */
  renew(isUrgent = false): void {
    const { clock, member, waits } = this.#c
    if (member.life.hasFinished || (!isUrgent && clock.now() - this.#at.renewal < MS.renewal)) return
    const before = this.own
    const { site } = this.holdUp ?? {}
    // Once the site that held the others up is gone, the past waits for it would seem to be the network's.
    if (site && !this.#sites().some(({ id }) => id === site.id)) waits.forgetWaits()
    if (!this.#publish(waits.recent())) return
    this.#at.renewal = clock.now()
    const sites = this.#sites()
    this.holdUp = holdUpOf(sites)
    const isDue = clock.now() - this.#at.record >= MS.record
    if (isDue || isUrgent || before?.isIdle !== this.own!.isIdle) this.#record()
    if (!isDue) return
    this.#at.record = clock.now()
    this.#warn(sites)
  }

  /** Publishes and returns the account of the whole session. Call it when the final model has been scored. */
  close(scores: SiteScores): Account | undefined {
    this.onScores(scores)
    this.holdUp = undefined
    if (this.#publish(this.#c.waits.total())) this.#record()
    return this.own
  }

  /** Warns of sites whose data the model has not learned, unless that has been done. @returns the advice about them */
  judgeData(sites: readonly AccountedSite[]): string | undefined {
    const unlearned = this.#unlearned(sites)
    for (const site of unlearned) this.#tell(dataFinding(site))
    return unlearned.length > 0 ? `${unlearnedText(namesText(unlearned))}.` : undefined
  }

  #publish(times: ReturnType<WaitTimes['recent']>): boolean {
    const { member, history, deliveries, disclosure } = this.#c
    if (!times) return false
    if (!member.life.hasFinished) this.#slowLink = this.#findSlowLink()
    const share = (value: number): number => Math.round(100 * Math.min(1, Math.max(0, value))) / 100
    const account: Account = {
      ...times,
      // A site that fetches a model makes no steps either, but its link is the cause.
      isStalled: member.life.phase === 'training' ? times.isStalled : undefined,
      without: (!member.life.hasFinished && sitesLeftOut(this.#c).length) || undefined,
      computing: share(times.computing),
      sites: share(times.sites),
      network: share(times.network),
      work: share(history.ownShare * (deliveries.own?.delivered ?? 1)),
      unmixed: share(history.unmixedShare) || undefined,
      ...(disclosure.allows('validation') && { heldOut: this.#findings.heldOut }),
      ...(disclosure.allows('training') && { hasSpike: this.#findings.hasSpike }),
    }
    // Transfers on fast links take erratic times, so their paths count only while this site is held up.
    if (waitedShare(account) >= HELD_UP) account.slowLink = this.#slowLink
    this.own = accountSchema.safeParse(account).data ?? this.own
    member.membership.update({ account: this.own })
    return this.own !== undefined
  }

  #findSlowLink(): PeerId | undefined {
    const { common, waits, roundTrips, roster, member } = this.#c
    if (!common.isReplicated) return waits.paths.slowLink(peer => member.membership.get(peer) !== undefined)
    // Probes cost bytes, so they are sent only while a link holds the run up, and not on purpose.
    return this.holdUp?.cause === 'link' && !common.pacing ? roundTrips.slowLink(roster.followed()) : undefined
  }

  #record(): void {
    this.#c.telemetry.record({ type: 'account', account: this.own! })
  }

  /** Returns the sites that are training the same model, this one included. */
  #sites(): AccountedSite[] {
    const { self, roster, member, deliveries } = this.#c
    const others = roster.withData
      .filter(site => roster.isPresent(site) && !site.isExcused && !isLeftOut(site))
      .filter(({ status }) => status?.account || status?.state === 'training')
      .map(({ peer, status, report }) => ({ id: peer, account: status?.account, delivery: report?.delivery }))
    const own = { id: self, account: this.own, delivery: deliveries.own }
    // Making a name distinct takes a pass over all sites, so only those that are shown get one.
    return [...(member.hasText ? [own] : []), ...others].map(site => ({
      ...site,
      get name() {
        return roster.named(site.id).name
      },
    }))
  }

  #unlearned(sites: readonly AccountedSite[]): AccountedSite[] {
    const { plan, member } = this.#c
    const isJudged = plan.pace.sites !== 'replaceable' && (plan.done >= JUDGED_FROM || member.life.hasFinished)
    return isJudged ? unlearnedSites(sites) : []
  }

  /** Warns of each finding that has held at two records in a row, by which time the other sites' accounts are in. */
  #warn(sites: readonly AccountedSite[]): void {
    const earlier = this.#found
    const findings = [...this.#unlearned(sites).map(dataFinding), ...this.#linkFindings(sites)]
    const keyOf = ({ subject, about }: Finding): string => `${subject} ${about}`
    this.#found = new Set(findings.map(keyOf))
    for (const finding of findings) if (earlier.has(keyOf(finding))) this.#tell(finding)
  }

  #linkFindings(sites: readonly AccountedSite[]): Finding[] {
    const { deliveries, roster, common } = this.#c
    const { holdUp } = this
    const { name, isMasked } = rulesOf(this.#run)
    const reason = 'link-limited'
    const message = holdUp?.cause === 'link' && `${holdUpText(holdUp)}. ${holdUpRemedy(holdUp, name, isMasked)}`
    if (message && holdUp.site && (holdUp.isSevere || deliveries.isSettled))
      return [{ subject: 'one link', about: holdUp.site.id, reason, message }]
    if (this.#told.has('one link')) return []
    const undelivered = undeliveredText(sites, peer => roster.named(peer).name)
    // Comparing links takes transfers on several paths. Sites that pace their steps to their links wait on purpose.
    const isCompared = sites.length < FEWEST_COMPARED || this.own!.seconds >= COMPARED_SECONDS
    const general = undelivered ?? (holdUp?.isSevere && isCompared && !common.pacing && message)
    return general ? [{ subject: 'all links', reason, message: general }] : []
  }

  #tell({ subject, reason, message }: Finding): void {
    if (!this.#told.has(subject)) warn(this.#c.telemetry, reason, message)
    this.#told.add(subject)
  }
}
