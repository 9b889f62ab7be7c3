// Who holds a run up. Peers, the dashboard and the report all call these pure functions on the sites' accounts.
import type { Account } from '../events/account.ts'
import type { SiteDelivery } from '../events/delivery.ts'
import { median } from '../math/median.ts'
import { CLEARLY, FEWEST_COMPARED, MOSTLY, NEGLIGIBLE } from './margins.ts'

/** A site that waits for this share of its time is held up. */
export const HELD_UP = 0.3

/** Fewer seconds than this are too little evidence, as for starting the run again with other settings. */
const LEAST_SECONDS = 20

/** A site with at least this share of another's speed is not called slower. */
export const SIMILAR_SPEED = 0.75

/** The factor by which a link must be slower than the median one to stand out. Equal links differ less. */
export const SLOWER_LINK = 2.5

export interface AccountedSite {
  id: string
  name: string
  /** Absent while the site is in its first step. */
  account?: Account | undefined
  delivery?: SiteDelivery | undefined
}

export interface HoldUp {
  cause: 'processor' | 'link'
  /** The site whose processor or link it is; null if no link stands out. */
  site: { id: string; name: string } | null
  /** The largest share of its time that a site waits. */
  waiting: number
  /** Whether a site has mostly waited, and for long enough to act on it. */
  isSevere: boolean
}

export const waitedShare = (account: Account | undefined): number =>
  account ? Math.min(1, account.sites + account.network) : 0

/** Whether a site has mostly waited, and for long enough to act on it. @param excused a share that does not count */
export function hasMostlyWaited(account: Account | undefined, excused = 0): boolean {
  const waited = waitedShare(account) - excused
  return waited > MOSTLY && waited * account!.seconds >= LEAST_SECONDS
}

/**
 * Finds what sets the pace of these sites, in any order. The site that is waited for may only seem slow, because its
 * news is late. So a processor is blamed only if its own site hardly waits, or waits little and computes slowly.
 */
export function holdUpOf(given: readonly AccountedSite[]): HoldUp | undefined {
  const sites = given.toSorted((a, b) => waitedShare(a.account) - waitedShare(b.account) || (a.id < b.id ? -1 : 1))
  const [busiest, idlest] = [sites[0], sites.at(-1)]
  if (!busiest || !idlest) return undefined
  const waiting = waitedShare(idlest.account)
  const isSevere = hasMostlyWaited(idlest.account)
  const found = (cause: HoldUp['cause'], site: AccountedSite | undefined): HoldUp => ({
    cause,
    site: site ? { id: site.id, name: site.name } : null,
    waiting,
    isSevere,
  })
  const slow = slowLinkOf(sites)
  // The times of a site that has just stalled are still those from before, when it may have waited itself.
  const stalled = sites.find(({ account }) => account?.isStalled)
  if (stalled && !slow && sites.some(({ account }) => account?.isIdle && !account.isStalled))
    return found('processor', stalled)
  if (waiting < HELD_UP) return slow && found('link', slow)
  const { sites: forSites, network, speed, seconds } = idlest.account!
  // An account that ends after the first steps has no waits yet, and a speed that includes warming up.
  const isEarly = busiest.account !== undefined && busiest.account.seconds < Math.min(LEAST_SECONDS, seconds / CLEARLY)
  if (isEarly && network > forSites) return found('link', slow)
  const least = waitedShare(busiest.account)
  const isSlower = (busiest.account?.speed ?? 0) < SIMILAR_SPEED * speed
  if (isSlower && CLEARLY * least < waiting) return found('processor', busiest)
  if (slow || least >= NEGLIGIBLE) return found('link', slow)
  // A site that waits for the network while the others do not has the slow link itself.
  return forSites >= network ? found('processor', busiest) : found('link', idlest)
}

/** Finds the one site whose link is much slower than the others'. */
function slowLinkOf(sites: readonly AccountedSite[]): AccountedSite | undefined {
  if (sites.length < FEWEST_COMPARED) return undefined
  const votes = Map.groupBy(sites, ({ id, account, delivery }) => {
    const named = account?.slowLink ?? delivery?.limitedBy
    // A site names its own link whenever its paths are alike, so that is no evidence.
    return named === id ? undefined : named
  })
  const usualSteps = median(sites.flatMap(({ delivery }) => delivery?.lateSteps ?? []))
  const usualDensity = median(sites.flatMap(({ delivery }) => delivery?.density ?? []))
  // A slow uplink does not show at the other sites. It makes its own site's updates sparser and later than theirs.
  const sendsLate = ({ id, delivery }: AccountedSite): boolean =>
    delivery?.limitedBy === id &&
    CLEARLY * delivery.density < usualDensity &&
    delivery.lateSteps! > SLOWER_LINK * usualSteps
  return (
    sites.find(({ id }) => 2 * (votes.get(id)?.length ?? 0) > sites.length - 1) ??
    sites.find(site => site.delivery?.takesMerged || sendsLate(site))
  )
}

/** Advice for a run that a link holds up, under this averaging algorithm. */
export const linkRemedy = (algorithm: string | undefined, isSecure = false): string =>
  algorithm === 'sparse' || isSecure
    ? 'Use larger batches, or train fewer parameters, as with LoRA'
    : 'Use larger batches; if bandwidth is the limit rather than latency, start the run with averaging.algorithm=sparse'

/** Words a hold-up in a sentence. It has no figures, so it stays the same for as long as its cause does. */
export function holdUpText({ cause, site, isSevere }: HoldUp): string {
  if (!site) return 'The network limits the run, and no single link stands out'
  if (cause === 'link') return `${site.name}'s link is much slower than the others`
  return isSevere ? `${site.name} computes slowly, so other sites mostly wait` : `${site.name} sets the pace`
}

/** Words what to do about a hold-up. */
export const holdUpRemedy = ({ cause }: HoldUp, algorithm: string | undefined, isSecure?: boolean): string =>
  cause === 'link' ? linkRemedy(algorithm, isSecure) : 'Speed it up, or run with --time'
