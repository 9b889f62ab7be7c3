import { random } from '../../core/math/random.ts'
import { configurable } from '../../core/settings/configurable.ts'
import { count, keyDocumentation, settings } from '../../core/settings/setting.ts'
import { cut } from './groups.ts'
import type { Grouping } from './mixing.ts'
import type { TopologyContext, TopologyParts } from './topology.ts'

export const regions = configurable(
  settings(
    {
      description: "Pairs within a `--region`; the regions' leaders periodically pair with each other.",
      source: 'Lin et al. 2020, arXiv:1808.07217',
    },
    {
      every: count(1_000_000_000).default(4).register(keyDocumentation, {
        description: 'A leader pairs with another leader once in this many exchanges.',
        unit: 'exchanges',
      }),
    },
  ),
  ({ every }) =>
    ({ seed, regionOf }: TopologyContext): TopologyParts => {
      const regionsOf = (members: readonly string[]) => members.map(member => regionOf(member) ?? '')
      return {
        mixing: (members, round) => pairsInRegions(regionsOf(members), every, seed, round),
        candidates: (members, rank, round) => regionCandidates(regionsOf(members), every, rank, round),
      }
    },
)

/**
 * A tree of two levels: often pairs inside a region, seldom pairs between regions (hierarchical averaging, Lin et al.
 * 2020, arXiv:1808.07217, section 5). The lowest rank of each region leads it. In every `every`-th round the leaders
 * pair across regions and the rest inside theirs; in all others all pair inside. Pairs are random by seed and
 * round; where the number is odd one idles.
 *
 * Inside a region of m peers, the consensus distance contracts as under a random matching of m. Between regions a
 * leader carries only its own share, so the regions' means approach each other by about 1/m of that in each leaders'
 * round.
 */
function pairsInRegions(regionOf: readonly string[], every: number, seed: string | number, round: number): Grouping {
  const stream = random(seed).fork(round)
  const sets = isLeadersRound(every, round) ? withLeadersApart(regionOf) : membersOf(regionOf)
  return { groups: [...sets].flatMap(([name, ranks]) => cut(stream.fork(name).shuffle([...ranks]), 2)) }
}

/** The ranks that `rank` may pair with in this round: the others of its region, or, for a leader in the leaders' round, the other leaders. */
function regionCandidates(regionOf: readonly string[], every: number, rank: number, round: number): number[] {
  const sets = isLeadersRound(every, round) ? withLeadersApart(regionOf) : membersOf(regionOf)
  const own = [...sets.values()].find(ranks => ranks.includes(rank)) ?? []
  return own.filter(other => other !== rank)
}

function isLeadersRound(every: number, round: number): boolean {
  return round % every === every - 1
}

/** The ranks in each region, lowest first. @param regionOf the region of each rank */
function membersOf(regionOf: readonly string[]): Map<string, number[]> {
  const members = new Map<string, number[]>()
  for (const [rank, name] of regionOf.entries()) {
    const key = `region ${name}`
    const ranks = members.get(key)
    if (ranks) ranks.push(rank)
    else members.set(key, [rank])
  }
  return members
}

function withLeadersApart(regionOf: readonly string[]): Map<string, number[]> {
  const members = membersOf(regionOf)
  const leaders = [...members.values()].map(ranks => ranks[0]!)
  const followers = [...members].map(([name, ranks]): [string, number[]] => [name, ranks.slice(1)])
  return new Map([['leaders', leaders], ...followers])
}
