import type { StoredRound } from '../checkpoint/stored-rounds.ts'

// Releases up to 0.8.0 recorded no `origin.descent`, even after a trial or a return to an earlier round. Only the rounds
// that a site holds can show such a fork.

/** Whether the site has no reason to think that a fork has passed over one of its rounds. */
export const showsNoFork = (kept: StoredRound, current: StoredRound | undefined): boolean =>
  kept.run === current?.run || (!kept.specification.origin?.trial && kept.round <= (current?.round ?? Infinity))

/** Returns a run's lineage without the site's rounds that are not among the `ancestors` of its model. */
export function withoutForks(
  lineage: readonly string[],
  rounds: readonly StoredRound[],
  ancestors: readonly StoredRound[],
): string[] {
  return lineage.filter(run => !rounds.some(kept => kept.run === run && !ancestors.includes(kept)))
}
