import type { RunSpecification } from './schema.ts'
import { trainsTogether } from './sites.ts'

/** The `averaging` sections whose user has set no `every`, and those that murmur has stored. Copies of a specification share them. */
const [unpaced, stored] = [new WeakSet<object>(), new WeakSet<object>()]

export const leavePaceOpen = (run: RunSpecification): void => void unpaced.add(run.averaging)

export const markStored = (run: RunSpecification): void => void stored.add(run.averaging)

/**
 * Fills in the defaults that the schema cannot hold, because they would change the ids of released runs.
 * @param earlier the runs in its directory: the same command must resume them, whatever the default was at their start
 */
export function withNewRunDefaults(run: RunSpecification, earlier: readonly RunSpecification[] = []): RunSpecification {
  const { averaging } = run
  if (stored.has(averaging)) return run
  const last = earlier.findLast(each => each.averaging.algorithm === averaging.algorithm)?.averaging
  if (averaging.algorithm === 'pairwise' && !averaging.secondMoment && trainsTogether(run)) {
    const secondMoment = last?.algorithm === 'pairwise' ? last.secondMoment : 'pooled'
    return secondMoment ? { ...run, averaging: { ...averaging, secondMoment } } : run
  }
  const keepsPace = last?.algorithm === 'fragments' && last.every !== 'auto'
  return averaging.algorithm === 'fragments' && unpaced.has(averaging) && !keepsPace
    ? { ...run, averaging: { ...averaging, every: 'auto' } }
    : run
}
