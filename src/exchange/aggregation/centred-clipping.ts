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
