import { conflictsOf } from '../../core/combinations/conflicts.ts'
import { createAverager } from '../../exchange/algorithms/registry.ts'
import { expectedScope } from './heartbeat-scope.ts'
import { hasFrozenA, PRIVATE_TIMEOUT } from './private-defaults.ts'
import { runFeatures } from './run-features.ts'
import { type RunSpecification, specificationSchema } from './schema.ts'
import { obstacleToWholeModel, trainsTogether } from './sites.ts'
import { isUnset, leavesAveraging, settingAt, withoutChoices } from './unset-keys.ts'

/**
 * The number of trained parameters above which a new run averages sparsely. Below, the exchanges of `pairwise` fit an
 * ordinary link at a CPU's pace, and its defence is stronger. In a user's own loop frozen ones count too.
 */
const SPARSE_ABOVE = 10_000_000

/** The algorithms that a run gets without naming them. */
const DEFAULT_ALGORITHMS = ['pairwise', 'sparse', 'all-reduce']

export interface AlgorithmFacts {
  /** The model's number of parameters. Without it, a run stays with the algorithm that its keys imply. */
  parameters?: number | undefined
  /** Whether the founder trains with differential privacy. */
  isPrivate?: boolean | undefined
  /** Whether anyone may join. */
  isPublic?: boolean | undefined
  /** Whether the founder fine-tunes with LoRA on a GPU, whose steps are too fast for `pairwise` on an ordinary link. */
  isLoraOnGpu?: boolean | undefined
  /** The run that this one follows. Its secure aggregation stays, so that a forgotten option sends nothing unmasked. */
  predecessor?: RunSpecification | undefined
  /** Whether the predecessor's user named its algorithm. If not, that algorithm stays too, on any device. */
  wasNamed?: boolean | undefined
}

type Averaging = RunSpecification['averaging']

/** Returns the first default algorithm that has all these settings, or undefined if none does. */
export function algorithmAccepting(keys: Readonly<Record<string, unknown>>): string | undefined {
  return DEFAULT_ALGORITHMS.find(algorithm => createAverager.settings.safeParse({ ...keys, algorithm }).success)
}

/** Returns a run's `averaging` under another algorithm, unless that refuses the user's keys or the other settings. */
function averagingWith(run: RunSpecification, algorithm: string): Averaging | undefined {
  if (algorithm === run.averaging.algorithm) return run.averaging
  const written = (run.choices?.averaging ?? []).map(key => [key, settingAt(run.averaging, key)])
  const timeout = algorithm === 'all-reduce' && run.model.kind === 'adapter' && { timeout: PRIVATE_TIMEOUT }
  const averaging = createAverager.settings.safeParse({ ...timeout, ...Object.fromEntries(written), algorithm }).data
  return averaging && specificationSchema.safeParse({ ...withoutChoices(run), averaging }).success
    ? averaging
    : undefined
}

export const hasDeadline = ({ time, tokens }: RunSpecification): boolean => (time ?? tokens) !== undefined

/**
 * Whether sites with their own data have a deadline. They cannot wait for their exchanges then, and on a slow link
 * `pairwise` loses what one of them alone knows. A public run needs its defence more, and `sparse` has not been measured
 * on small private or split models.
 */
const racesDeadline = (run: RunSpecification, { isPrivate, isPublic }: AlgorithmFacts): boolean =>
  hasDeadline(run) && trainsTogether(run) && !obstacleToWholeModel(run) && !isPrivate && !isPublic

function inherited(run: RunSpecification, facts: AlgorithmFacts): Averaging | undefined {
  const { predecessor, wasNamed } = facts
  if (predecessor && runFeatures(predecessor).secure) return leavesAveraging(run) ? predecessor.averaging : undefined
  if (predecessor && !hasDeadline(predecessor) && racesDeadline(run, facts)) return undefined
  const algorithm = predecessor?.averaging.algorithm ?? ''
  return !wasNamed && DEFAULT_ALGORITHMS.includes(algorithm) ? averagingWith(run, algorithm) : undefined
}

/** Whether the model's size can change a run's algorithm. Counting the parameters may load the model. */
export const dependsOnSize = (run: RunSpecification, facts: AlgorithmFacts = {}): boolean =>
  isUnset(run, 'averaging') && !inherited(run, facts) && averagingWith(run, 'sparse') !== undefined

/**
 * Returns `AlgorithmFacts.isLoraOnGpu`.
 * @param probe looks at the founder's trainer, which takes seconds, and so is called only where the answer matters
 */
export async function loraOnGpu(run: RunSpecification, probe: () => Promise<boolean>): Promise<boolean> {
  const { lora, external } = runFeatures(run)
  return Boolean(lora || external) && dependsOnSize(run) && (await probe())
}

/**
 * Returns the `averaging` section for a user who named no algorithm: the best one that accepts the keys that were
 * written. docs/reference/averaging.md#the-default-algorithm has the rules.
 */
export function defaultAveraging(run: RunSpecification, facts: AlgorithmFacts): Averaging | undefined {
  const { parameters, isLoraOnGpu } = facts
  const kept = inherited(run, facts)
  if (kept || parameters === undefined) return kept
  const isNoisy = sumsNoise(run, facts)
  const isSparse = parameters > SPARSE_ABOVE || (isLoraOnGpu && !isNoisy) || racesDeadline(run, facts)
  return (
    (isSparse ? averagingWith(run, 'sparse') : undefined) ?? (isNoisy ? averagingWith(run, 'all-reduce') : undefined)
  )
}

/**
 * Whether a run with differential privacy should average gradients, by `all-reduce`. Adam divides a step by the size of
 * its gradient, which is mostly noise. The mean gradient of n sites has 1/√n of that, so one learning rate suits any
 * number of sites. Averaged parameters would need √n times the rate. docs/reference/results.md has the measurements.
 */
function sumsNoise(run: RunSpecification, { isPrivate }: AlgorithmFacts): boolean {
  const { sites, model } = run
  // These settings are for sites of unequal speed or size, which `all-reduce` would force to make every step together.
  if (hasDeadline(run) || sites?.pace === 'free' || sites?.weights === 'examples') return false
  const summed = { ...run, averaging: createAverager.settings.parse({ algorithm: 'all-reduce' }) }
  if (conflictsOf(runFeatures(summed)).length > 0 || expectedScope(summed)) return false
  // LoRA has all private defaults or none, also where its directory began without them.
  const isLora = model.kind === 'adapter' && !model.virtualTokens
  return Boolean(isLora ? hasFrozenA(model) : isPrivate)
}
