export const MOST_AWAITED = 8

/** Why a site does not train. */
export interface Wait {
  /**
   * The cause: sites are `away` or `behind`, or they are too few for `--wait-for` (`quorum`) or for a secure sum. Or
   * the site has made its last step, and its `link` is still carrying its changes.
   */
  reason: 'away' | 'behind' | 'quorum' | 'secure-group' | 'link'
  /** The sites that are awaited, as far as they are known. */
  sites: readonly { peer: string; name: string }[]
  /** How many more sites must come, where any site will do. */
  more?: number | undefined
  /** For `link`: the share of the site's change that has been delivered. */
  delivered?: number | undefined
  waitedMs: number
  /** The site gives up after this long in all; absent if that depends on progress. */
  limitMs?: number | undefined
}

/** Words whom a site waits for, such as "lab-b, which is away". */
export function awaitedText({ reason, sites, more = 1, delivered = 0 }: Wait): string {
  if (reason === 'link') return `its link, which has delivered ${Math.floor(100 * delivered)}% of its changes`
  const names = sites.map(({ name }) => name).join(', ')
  const verb = sites.length === 1 ? 'is' : 'are'
  if (reason === 'away' || reason === 'behind') return `${names}, which ${verb} ${reason}`
  const why = reason === 'quorum' ? ' to join (see --wait-for)' : ', as secure aggregation needs'
  return `${more} more ${more === 1 ? 'site' : 'sites'}${why}${names && ` (${names} ${verb} away)`}`
}
