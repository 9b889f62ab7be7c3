import { conflictsOf } from '../../core/combinations/conflicts.ts'
import { createAverager } from '../../exchange/averaging/registry.ts'
import { expectedScope } from './heartbeat-scope.ts'
import { runFeatures } from './run-features.ts'
import type { RunSpecification } from './schema.ts'

/** Trained parameters above which a new run averages sparsely. Below, `pairwise` learns more, as its exchanges fit an ordinary link. */
const SPARSE_ABOVE = 10_000_000

/** The `averaging` sections that hold nothing but defaults. Copies of a specification share that object until they change it. */
const unchosen = new WeakSet<object>()

/** Notes that the user has said nothing about averaging. */
export function leaveAveragingOpen(run: RunSpecification): void {
  unchosen.add(run.averaging)
}

/**
 * Chooses the algorithm by the model's size, unless the user has chosen.
 * @param earlier the runs in its directory: the same command must resume them, whatever the default was at their start
 * @param countParameters is asked only where the answer matters
 */
export async function withDefaultAveraging(
  run: RunSpecification,
  earlier: readonly RunSpecification[],
  countParameters: () => Promise<number>,
): Promise<RunSpecification> {
  if (!unchosen.has(run.averaging)) return run
  const sparse = { ...run, averaging: createAverager.settings.parse({ algorithm: 'sparse' }) }
  if (conflictsOf(runFeatures(sparse)).length > 0 || expectedScope(sparse)) return run
  if (earlier.length > 0 && earlier.every(({ averaging }) => averaging.algorithm !== 'sparse')) return run
  return (await countParameters()) > SPARSE_ABOVE ? sparse : run
}
