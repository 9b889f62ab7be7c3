import { addScaled } from '../../core/vectors/vector.ts'
import { distancesBetween } from './distances.ts'
import { type GroupRule, liarsAmong } from './group-rule.ts'

/**
 * Averages the members' differences from a centre, each clipped to the usual length (Karimireddy, He and Jaggi 2021,
 * arXiv:2012.10333). The centre is the member to which most others are nearest. If nobody is far away, the result is
 * the plain mean.
 */
export const centredClipping: GroupRule = (members, into) => {
  const distances = distancesBetween(members)
  const honest = members.length - liarsAmong(members.length)
  const reach = distances.map(from => from.toSorted((a, b) => a - b)[honest - 1]!) // that far are as many as are honest
  const radius = SLACK * Math.min(...reach)
  const centre = reach.indexOf(Math.min(...reach))
  const middle = members[centre]!
  into.set(middle)
  for (const [index, member] of members.entries()) {
    const weight = Math.min(1, radius / distances[centre]![index]! || 1) / members.length
    for (let i = 0; i < into.length; i++) into[i] = into[i]! + weight * (member[i]! - middle[i]!)
  }
}

/** The radius, in multiples of the distance from the centre within which the honest members are. */
const SLACK = 1.5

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

/**
 * Takes, for every coordinate, the mean without the highest and the lowest values (Yin et al. 2018, arXiv:1803.01498).
 * It drops a fifth of the members, rounded up, at each end, and none among fewer than three.
 */
export const trimmedMean: GroupRule = (members, into) => {
  const trimmed = liarsAmong(members.length)
  const column = new Float32Array(members.length)
  for (let i = 0; i < into.length; i++) {
    for (const [k, member] of members.entries()) column[k] = member[i]!
    column.sort()
    let sum = 0
    for (let k = trimmed; k < column.length - trimmed; k++) sum += column[k]!
    into[i] = sum / (column.length - 2 * trimmed)
  }
}
