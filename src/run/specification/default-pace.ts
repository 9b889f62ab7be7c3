import type { RunSpecification } from './schema.ts'

/** The `averaging` sections whose user has set no `every`. Copies of a specification share that object. */
const unpaced = new WeakSet<object>()

export function leavePaceOpen(run: RunSpecification): void {
  unpaced.add(run.averaging)
}

/**
 * Gives a new run under `fragments` the pace `auto`. As the schema's default, that would change the ids of released runs.
 * @param earlier the runs in its directory: the same command must resume them, whatever the default was at their start
 */
export function withDefaultPace(run: RunSpecification, earlier: readonly RunSpecification[] = []): RunSpecification {
  const [{ averaging }, last] = [run, earlier.at(-1)?.averaging]
  const keepsPace = last?.algorithm === 'fragments' && last.every !== 'auto'
  return averaging.algorithm === 'fragments' && unpaced.has(averaging) && !keepsPace
    ? { ...run, averaging: { ...averaging, every: 'auto' } }
    : run
}
