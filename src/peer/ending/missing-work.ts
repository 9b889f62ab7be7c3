// How much of each site's work the final model holds, and whether that is too little. All holders of the model call these
// pure functions on the same statements.
import type { Account, HeldOut } from '../../core/events/account.ts'
import type { MissingReason } from '../../core/events/run-report.ts'
import { lowerMedian } from '../../core/math/median.ts'
import { hasGainedLittle, isServedWorse, WHOLE } from '../../core/mesh/held-out.ts'
import { hasMostlyWaited, SIMILAR_SPEED } from '../../core/mesh/hold-up.ts'
import { CLEARLY, MOSTLY } from '../../core/mesh/margins.ts'
import type { PeerId } from '../../network/transport.ts'
import { isHardlyAveraged, MISSED } from '../sites/versions/model-version-tracker.ts'
import type { Lack } from './verdict.ts'

/** A site that lacks more than this share of its work is missing, unless it has scores that clear it. */
const UNSCORED_LACK = 0.25

/** A share of the run for which a site's work did not reach the model. */
export interface Missed {
  peer: PeerId
  share: number
  reason: MissingReason
}

/** What a holder of the final model says about itself, and about the sites that it trained without. */
export interface Statement {
  account?: Account | undefined
  missed?: readonly Missed[] | undefined
}

export interface WorkFacts {
  statements: ReadonlyMap<PeerId, Statement>
  /** Whether updates are added to a shared model, so that those which arrive late count like any other. */
  isReplicated: boolean
  /** Whether gradients are summed, which learns a site's data soon after it has come back. */
  sharesSteps: boolean
  /**
   * What slow links cost a run that ends at a deadline: the steps for which synchronous sites have no time left, or the
   * exchanges that gossip does not wait for. Absent if they cost neither.
   */
  linksCost?: 'steps' | 'exchanges' | undefined
}

const said = ({ statements }: WorkFacts, by: PeerId, about: PeerId): Missed | undefined =>
  statements.get(by)?.missed?.find(({ peer }) => peer === about)

const othersOf = (peer: PeerId, { statements }: WorkFacts): HeldOut[] =>
  [...statements].flatMap(([other, { account }]) => (other !== peer && account?.heldOut) || [])

/**
 * Returns the median of the holders' figures on what a site has missed, since one that was cut off takes all others for
 * absent.
 */
function voteOn(peer: PeerId, facts: WorkFacts): Partial<Missed> & { by?: PeerId } {
  const votes = [...facts.statements.keys()].sort().map(by => ({ by, ...said(facts, by, peer) }))
  return votes.sort((a, b) => (a.share ?? 0) - (b.share ?? 0))[votes.length >> 1] ?? {}
}

/**
 * Whether what a site trained while it was out of reach counts. It does unless its held-out loss belies that. A backlog
 * of half of the run is often worth little, so that counts only if the loss has halved.
 */
function countsLateWork(peer: PeerId, facts: WorkFacts): boolean {
  const account = facts.statements.get(peer)?.account
  if (!facts.isReplicated || !account) return false
  const { heldOut } = account
  if (heldOut && hasGainedLittle(heldOut, othersOf(peer, facts))) return false
  const isLong = (voteOn(peer, facts).share ?? 0) > MOSTLY
  return !isLong || (heldOut?.first !== undefined && CLEARLY * heldOut.loss < heldOut.first)
}

/** Returns the share of the run for which a site's work is not in the model, and why. */
function missedBy(peer: PeerId, facts: WorkFacts): Missed | undefined {
  const { by, share = 0, reason } = voteOn(peer, facts)
  if (!by || !reason) return undefined
  const isMutual = by !== peer && reason === 'absent' && said(facts, peer, by)?.reason === 'absent'
  // Only the site knows whether it trained on meanwhile, and whether it kept that work.
  const own = countsLateWork(peer, facts) ? (said(facts, peer, peer)?.share ?? 0) : 1
  return { peer, share: Math.min(share, own), reason: isMutual ? 'apart' : reason }
}

/** Returns the holders' accounts, with the share of each one's work that all of them have seen arrive. */
export function closedAccounts(facts: WorkFacts): Map<PeerId, Account> {
  const closed = new Map<PeerId, Account>()
  for (const [peer, { account }] of facts.statements) {
    const seen = Math.round(100 * (1 - (missedBy(peer, facts)?.share ?? 0))) / 100
    if (account) closed.set(peer, { ...account, work: Math.min(account.work, seen) })
  }
  return closed
}

/** Whether a site that the others missed has trained on, and all of that work has reached the model since. */
export function hasCaughtUp({ peer, reason }: Lack, facts: WorkFacts): boolean {
  const hasTrainedOn = (said(facts, peer, peer)?.share ?? 0) <= MISSED.share
  return ['absent', 'apart'].includes(reason) && hasTrainedOn && countsLateWork(peer, facts)
}

/** Whether a site is overdue only because it makes many steps between two of a partner's, which its weight allows for. */
const outpaces = (speed: number, partner: Pick<Account, 'speed' | 'unmixed'>): boolean =>
  SIMILAR_SPEED * speed > partner.speed && !isHardlyAveraged(partner.unmixed)

/**
 * Returns the sites that slow links have kept from making, or from passing on, most of their work before the deadline.
 * They may be all sites: the model then learns a rare class last, and no held-out loss stands out.
 */
export function heldBackByLinks({ statements, linksCost }: WorkFacts): PeerId[] {
  const sites = [...statements].flatMap(([peer, { account }]) => (account ? { peer, ...account } : []))
  if (!linksCost || sites.length < 2) return []
  if (linksCost === 'exchanges') {
    const slowest = sites.reduce((a, b) => (b.speed < a.speed || (b.speed === a.speed && b.peer < a.peer) ? b : a))
    return sites.flatMap(({ peer, speed, unmixed }) =>
      isHardlyAveraged(unmixed) && !outpaces(speed, slowest) ? peer : [],
    )
  }
  // A slow processor would keep its own site busy, and the wait for an absent site says nothing about links.
  const missed = [...statements.values()].flatMap(({ missed = [] }) => missed)
  const absence = missed.reduce((most, { share, reason }) => (reason === 'absent' ? Math.max(most, share) : most), 0)
  return sites.every(site => hasMostlyWaited(site, absence)) ? sites.map(({ peer }) => peer) : []
}

/**
 * Returns the sites of whose work too little is in the model. How much is enough depends on the data, so where only a
 * part is lacking, the held-out scores decide. They never name a site whose work is whole.
 */
export function lackingWork(facts: WorkFacts): Lack[] {
  const { statements, sharesSteps, isReplicated } = facts
  const accounts = [...statements.values()].flatMap(({ account }) => account ?? [])
  const usual = {
    unmixed: lowerMedian(accounts.map(({ unmixed = 0 }) => unmixed)),
    speed: lowerMedian(accounts.map(({ speed }) => speed)),
  }
  const heldBack = new Set(heldBackByLinks(facts))
  const subjects = [...statements].flatMap(([by, { missed = [] }]) => [by, ...missed.map(({ peer }) => peer)])
  return [...new Set(subjects)].sort().flatMap((peer): Lack | [] => {
    const { share = 0, reason = 'not-averaged' } = missedBy(peer, facts) ?? {}
    const { heldOut, speed = 0, unmixed: late = 0 } = statements.get(peer)?.account ?? {}
    // Random partners leave some work overdue on any link.
    const unmixed = isHardlyAveraged(late) && !outpaces(speed, usual) ? late : 0
    // A site that joins late has lost no work. Only gossip is so slow to learn new data that it needs scores to clear it.
    const isUnscored = !heldOut && !sharesSteps && !(reason === 'late' && isReplicated)
    if (isUnscored ? share > UNSCORED_LACK : share > MOSTLY && reason !== 'late') return { peer, reason }
    if (heldBack.has(peer)) return { peer, reason: 'not-averaged' }
    // Sites that averaged often have outvoted one that hardly did, which its loss on the classes that they share may hide.
    if (!isReplicated && unmixed > CLEARLY * usual.unmixed) return { peer, reason: 'not-averaged' }
    if (!heldOut || sharesSteps || 1 - share - unmixed >= WHOLE) return []
    // The others' losses may have suffered too, so one that ends above the starting model's counts as well.
    const isUntaught = (1 - share < WHOLE || !isReplicated) && heldOut.loss > (heldOut.first ?? Infinity)
    return isUntaught || isServedWorse(heldOut, othersOf(peer, facts))
      ? { peer, reason: unmixed > share ? 'not-averaged' : reason }
      : []
  })
}
