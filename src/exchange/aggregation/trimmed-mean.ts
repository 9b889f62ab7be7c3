import { type GroupRule, liarsAmong } from './group-rule.ts'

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
