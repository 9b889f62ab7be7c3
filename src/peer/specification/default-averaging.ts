import { conflictsOf } from '../../core/combinations/conflicts.ts'
import { isMapping } from '../../core/settings/merge.ts'
import { createAverager } from '../../exchange/averaging/registry.ts'
import { expectedScope } from './heartbeat-scope.ts'
import { type Override, overridden } from './overrides.ts'
import { runFeatures } from './run-features.ts'
import type { RunSpecification } from './schema.ts'

/**
 * Trained parameters above which a new run averages sparsely. Below, `pairwise` learns more, as its exchanges fit an ordinary link.
 * In a user's own loop frozen ones count too: an adapter on a pretrained base learns much less under `pairwise`.
 */
const SPARSE_ABOVE = 10_000_000

/** The `averaging` sections that hold nothing but defaults. Copies of a specification share that object until they change it. */
const unchosen = new WeakSet<object>()

/** Notes that the user has said nothing about averaging. */
export function leaveAveragingOpen(run: RunSpecification): void {
  unchosen.add(run.averaging)
}

export const isAveragingOpen = (run: RunSpecification): boolean => unchosen.has(run.averaging)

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
  if (!isAveragingOpen(run)) return run
  const sparse = { ...run, averaging: createAverager.settings.parse({ algorithm: 'sparse' }) }
  if (conflictsOf(runFeatures(sparse)).length > 0 || expectedScope(sparse)) return run
  if (earlier.length > 0 && earlier.every(({ averaging }) => averaging.algorithm !== 'sparse')) return run
  return (await countParameters()) > SPARSE_ABOVE ? sparse : run
}

/** `averaging.secure: true` without an algorithm means the one that suits most runs. */
export function withSecureAlgorithm(file: unknown, overrides: readonly Override[]): unknown {
  if (!isMapping(file)) return file
  const { averaging = {} } = file
  if (!isMapping(averaging) || averaging.algorithm !== undefined) return file
  const asked = overridden(
    file,
    overrides.filter(({ key }) => key.startsWith('averaging')),
  )
  const isSecure = isMapping(asked) && isMapping(asked.averaging) && asked.averaging.secure === true
  return isSecure ? { ...file, averaging: { algorithm: 'local-sgd', ...averaging } } : file
}
