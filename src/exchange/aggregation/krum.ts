import { addScaled } from '../../core/vectors/vector.ts'
import { distancesBetween } from './distances.ts'
import { type GroupRule, liarsAmong } from './group-rule.ts'

/**
 * The mean of the members that have the nearest neighbours (Multi-Krum, Blanchard et al. 2017, arXiv:1703.02757): as many as are
 * expected to lie are left out.
 */
export const krum: GroupRule = (members, into) => {
  const liars = liarsAmong(members.length)
  const neighbours = Math.max(1, members.length - liars - 2)
  const score = (distances: readonly number[]) =>
    distances
      .toSorted((a, b) => a - b)
      .slice(1, 1 + neighbours) // the first is its own
      .reduce((sum, distance) => sum + distance ** 2, 0)
  const ranked = distancesBetween(members)
    .map((distances, index) => ({ index, score: score(distances) }))
    .toSorted((a, b) => a.score - b.score || a.index - b.index)
  const chosen = ranked.slice(0, members.length - liars)
  into.fill(0)
  for (const { index } of chosen) addScaled(into, members[index]!, 1 / chosen.length)
}
