import { unsharedExpert } from '../../pretrained/expert-mark.ts'
import { expertMarkOfGguf } from '../../pretrained/gguf/open-gguf.ts'
import { listCheckpoints } from '../checkpoint/checkpoint.ts'
import type { PlacedRun } from '../checkpoint/successor.ts'
import { runPaths } from '../checkpoint/run-directory.ts'
import { cachedModelPath } from '../model-files/cached-model-path.ts'
import { frozenModels } from '../specification/frozen-models.ts'
import type { RunSpecification } from '../specification/schema.ts'
import type { FirstWeights } from './first-weights.ts'

/** Everything with weights that joiners get from a run's founder. */
interface SharedInputs {
  /** The run, which names its base and teacher. */
  specification: RunSpecification
  weights: FirstWeights | undefined
  /** The founder's directory, and the runs that it holds. This start goes on from their parameters. */
  directory: string
  stored: readonly RunSpecification[]
}

/**
 * Refuses to start a run whose joiners would get a site's expert, which an export can have carried into it.
 * @throws MurmurError `USAGE`
 */
export async function requireNoSharedExpert({
  specification,
  weights,
  directory,
  stored,
}: SharedInputs): Promise<void> {
  if (weights?.siteExpert) throw unsharedExpert(weights.path)
  if (stored.at(-1)?.origin?.siteExpert) throw unsharedExpert(directory)
  for (const { file } of frozenModels(specification)) {
    const { siteExpert } = await expertMarkOfGguf(await cachedModelPath(file))
    if (siteExpert) throw unsharedExpert(file.file)
  }
}

/**
 * Returns a run that trains alone with `origin.siteExpert`, if it is about to begin from weights that hold an expert.
 * Its parameters have that expert from then on, and a later start may invite others.
 */
export async function withExpertMark(
  { directory, specification }: PlacedRun,
  weights: FirstWeights | undefined,
): Promise<RunSpecification> {
  const begins = weights?.siteExpert && (await listCheckpoints(runPaths(directory).checkpoints)).length === 0
  return begins ? { ...specification, origin: { ...specification.origin, siteExpert: true } } : specification
}
