import { conflictsOf } from '../../core/combinations/conflicts.ts'
import { createAverager } from '../../exchange/averaging/registry.ts'
import { EDITIONS, hasEdition } from './editions.ts'
import { expectedScope } from './heartbeat-scope.ts'
import { hasFrozenA, PRIVATE_TIMEOUT } from './private-defaults.ts'
import { runFeatures } from './run-features.ts'
import type { RunSpecification } from './schema.ts'

/**
 * The number of trained parameters above which a new run averages sparsely. Below, the exchanges of `pairwise` fit an
 * ordinary link at a CPU's pace, and its defence is stronger. In a user's own loop frozen ones count too.
 */
const SPARSE_ABOVE = 10_000_000

export interface AlgorithmFacts {
  /** The model's number of parameters. Without it, a run stays with `pairwise`. */
  parameters?: number | undefined
  /** Whether the founder trains with differential privacy. */
  isPrivate?: boolean | undefined
  /** Whether the founder fine-tunes with LoRA on a GPU, whose steps are too fast for `pairwise` on an ordinary link. */
  isLoraOnGpu?: boolean | undefined
  /** The runs that have trained in the directory. The same command must resume them, whatever the default was at their start. */
  trained?: readonly RunSpecification[] | undefined
  /** The run that this one follows. Its secure aggregation stays, so that a forgotten option sends nothing unmasked. */
  predecessor?: RunSpecification | undefined
}

type Averaging = RunSpecification['averaging']

const mayBe = (algorithm: string, trained: AlgorithmFacts['trained'] = []): boolean =>
  trained.length === 0 || trained.some(({ averaging }) => averaging.algorithm === algorithm)

/** Whether the model's size can change a run's default algorithm. Counting the parameters may load the model. */
export const dependsOnSize = (run: RunSpecification, trained?: AlgorithmFacts['trained']): boolean =>
  allowsSparse(run) && mayBe('sparse', trained)

/**
 * Returns `AlgorithmFacts.isLoraOnGpu`. A directory that holds a run retains its choice, so that its invitations stay
 * valid and it resumes on any device.
 * @param probe looks at the founder's trainer, which takes seconds, and so is called only where the answer matters
 */
export async function loraOnGpu(
  run: RunSpecification,
  stored: readonly RunSpecification[],
  probe: () => Promise<boolean>,
): Promise<boolean> {
  const { lora, external } = runFeatures(run)
  if (!(lora || external) || !hasEdition(run, EDITIONS['0.9']) || !allowsSparse(run)) return false
  const chosen = stored.at(-1)?.averaging.algorithm
  return chosen === 'sparse' || (chosen !== 'pairwise' && (await probe()))
}

function allowsSparse(run: RunSpecification): boolean {
  const sparse = { ...run, averaging: createAverager.settings.parse({ algorithm: 'sparse' }) }
  return conflictsOf(runFeatures(sparse)).length === 0 && !expectedScope(sparse)
}

/**
 * Returns the `averaging` section for a user who wrote none; undefined for `pairwise`.
 * docs/reference/averaging.md#the-default-algorithm has the rules.
 */
export function defaultAveraging(run: RunSpecification, facts: AlgorithmFacts): Averaging | undefined {
  const { parameters, isLoraOnGpu, trained, predecessor } = facts
  if (predecessor && runFeatures(predecessor).secure) return predecessor.averaging
  if (parameters === undefined || !allowsSparse(run)) return undefined
  const isNoisy = sumsNoise(run, facts)
  if ((parameters > SPARSE_ABOVE || (isLoraOnGpu && !isNoisy)) && mayBe('sparse', trained))
    return createAverager.settings.parse({ algorithm: 'sparse' })
  if (!isNoisy) return undefined
  const timeout = run.model.kind === 'adapter' && { timeout: PRIVATE_TIMEOUT }
  return createAverager.settings.parse({ algorithm: 'all-reduce', ...timeout })
}

/**
 * Whether a run with differential privacy should average gradients, by `all-reduce`. Adam divides a step by the size of
 * its gradient, which is mostly noise. The mean gradient of n sites has 1/√n of that, so one learning rate suits any
 * number of sites. Averaged parameters would need √n times the rate. docs/reference/results.md has the measurements.
 */
function sumsNoise({ time, tokens, sites, model }: RunSpecification, { isPrivate, trained }: AlgorithmFacts): boolean {
  // These settings are for sites of unequal speed or size, which `all-reduce` would force to make every step together.
  if ((time ?? tokens) !== undefined || sites?.pace === 'free' || sites?.weights === 'examples') return false
  // LoRA has all private defaults or none, also where its directory began without them.
  const isLora = model.kind === 'adapter' && !model.virtualTokens
  return Boolean(isLora ? hasFrozenA(model) : isPrivate) && mayBe('all-reduce', trained)
}
