export const MOST_AWAITED = 8

/** Why a site does not train. */
export interface Wait {
  /** Sites are `away` or `behind`, or too few for `--wait-for` or for a secure sum. */
  reason: 'away' | 'behind' | 'quorum' | 'secure-group'
  /** Those that it waits for, as far as it knows them. */
  sites: readonly { peer: string; name: string }[]
  /** How many more must come, where any site will do. */
  more?: number | undefined
  waitedMs: number
  /** It gives up after this long in all; absent if that depends on progress. */
  limitMs?: number | undefined
}

/** "lab-b, which is away" */
export function awaitedText({ reason, sites, more = 1 }: Wait): string {
  const [names, verb] = [sites.map(({ name }) => name).join(', '), sites.length === 1 ? 'is' : 'are']
  if (reason === 'away' || reason === 'behind') return `${names}, which ${verb} ${reason}`
  const why = reason === 'quorum' ? '--wait-for asks' : 'secure aggregation needs'
  return `${more} more ${more === 1 ? 'site' : 'sites'}, as ${why}${names && ` (${names} ${verb} away)`}`
}
