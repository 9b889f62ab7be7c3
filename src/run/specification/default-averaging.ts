import { conflictsOf } from '../../core/combinations/conflicts.ts'
import { isMapping } from '../../core/settings/merge.ts'
import { createAverager } from '../../exchange/averaging/registry.ts'
import { expectedScope } from './heartbeat-scope.ts'
import { type Override, overridden } from './overrides.ts'
import { hasFrozenA, PRIVATE_TIMEOUT } from './private-defaults.ts'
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
 * Chooses the algorithm by the model's size and the founder's privacy, unless the user has chosen.
 * @param earlier the runs in its directory: the same command must resume them, whatever the default was at their start
 * @param countParameters is asked only where the answer matters
 */
export async function withDefaultAveraging(
  run: RunSpecification,
  earlier: readonly RunSpecification[],
  countParameters: () => Promise<number>,
  { isPrivate = false } = {},
): Promise<RunSpecification> {
  if (!isAveragingOpen(run)) return run
  const sparse = { ...run, averaging: createAverager.settings.parse({ algorithm: 'sparse' }) }
  if (conflictsOf(runFeatures(sparse)).length > 0 || expectedScope(sparse)) return run
  const mayBe = (algorithm: string): boolean =>
    earlier.length === 0 || earlier.some(({ averaging }) => averaging.algorithm === algorithm)
  if (mayBe('sparse') && (await countParameters()) > SPARSE_ABOVE) return sparse
  // LoRA has all private defaults or none, also where its directory began without them.
  const isLora = run.model.kind === 'adapter' && !run.model.virtualTokens
  return (isLora ? hasFrozenA(run.model) : isPrivate) && mayBe('all-reduce') ? withSummedNoise(run) : run
}

/**
 * Adam divides a step by the size of its gradient, which is mostly noise. The mean gradient of n sites has 1/√n of that, so one learning
 * rate suits any number of sites. Averaged parameters would need √n times the rate. docs/reference/results.md has the measurements.
 */
function withSummedNoise(run: RunSpecification): RunSpecification {
  const { time, tokens, sites, model } = run
  // These are for sites of unequal speed or size, which would now make every step together.
  if ((time ?? tokens) !== undefined || sites?.pace === 'free' || sites?.weights === 'examples') return run
  const timeout = model.kind === 'adapter' && { timeout: PRIVATE_TIMEOUT }
  const averaging = createAverager.settings.parse({ algorithm: 'all-reduce', ...timeout })
  if (!sites) return { ...run, averaging }
  // A budget is laid out for the founder's steps, so a larger site must not lengthen the run.
  const { epochs: _, ...fixed } = sites
  return { ...run, averaging, sites: fixed }
}

/** `averaging.secure: true` without an algorithm means `local-sgd`, as released files expect. */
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
