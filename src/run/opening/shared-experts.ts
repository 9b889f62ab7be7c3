import { unsharedExpert } from '../../pretrained/expert-mark.ts'
import { expertMarkOfGguf } from '../../pretrained/gguf/open-gguf.ts'
import { listCheckpoints } from '../checkpoint/checkpoint.ts'
import { runPaths } from '../checkpoint/run-directory.ts'
import { type PlacedRun, storedRuns } from '../checkpoint/successor.ts'
import { cachedModelPath } from '../model-files/cached-model-path.ts'
import { frozenModels } from '../specification/frozen-models.ts'
import type { RunSpecification } from '../specification/schema.ts'
import type { FirstWeights } from './first-weights.ts'

/**
 * Refuses to start a run whose joiners would get a site's expert, which an export can have carried into its base,
 * teacher or first weights, or into the last run of its directory.
 * @throws MurmurError `USAGE`
 */
export async function requireNoSharedExpert(
  specification: RunSpecification,
  weights: FirstWeights | undefined,
  directory: string,
): Promise<void> {
  if (weights?.siteExpert) throw unsharedExpert(weights.path)
  if ((await storedRuns(directory)).at(-1)?.origin?.siteExpert) throw unsharedExpert(directory)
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
