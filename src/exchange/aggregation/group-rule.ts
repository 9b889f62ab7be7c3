/**
 * Combines the values of a group's members, of which some may lie. A rule is deterministic, so that members with the
 * same values come to the same result.
 * @param members the values of at least one member, in the same order at all of them
 */
export type GroupRule = (members: readonly Float32Array[], into: Float32Array) => void

/** How many liars a rule withstands in a group of this size: a fifth, rounded up, and none among fewer than three. */
export function liarsAmong(members: number): number {
  return members < 3 ? 0 : Math.ceil(members / 5)
}
