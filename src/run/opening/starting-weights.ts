import { existsSync } from 'node:fs'
import { join, relative, resolve, sep } from 'node:path'
import { marksOfGguf } from '../../pretrained/gguf/open-gguf.ts'
import { unsharedExpert } from '../../pretrained/model-marks.ts'
import { listCheckpoints } from '../checkpoint/checkpoint.ts'
import { latestDirectory } from '../checkpoint/continued-run.ts'
import { ROUNDS, runPaths } from '../checkpoint/run-directory.ts'
import { currentRound, storedRounds } from '../checkpoint/stored-rounds.ts'
import { type PlacedRun, storedRuns } from '../checkpoint/successor.ts'
import { cachedModelPath } from '../model-files/cached-model-path.ts'
import { readEvents } from '../records/read-events.ts'
import { frozenModels } from '../specification/frozen-models.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { isFirstOfItsModel } from '../specification/starts-over.ts'
import { beginsWithText, type FirstWeights, openFirstWeights } from './first-weights.ts'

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
    const { siteExpert } = await marksOfGguf(await cachedModelPath(file))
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

// Finds out what `--weights` means for a directory that holds a model, which goes on from its own series of runs.

/** Opens the weights, unless they are a stored round. `from` is the folder of the round that they hold, if any. */
export async function openStartingWeights(
  root: string,
  given: string | FirstWeights | undefined,
  run: RunSpecification,
): Promise<{ from?: string | undefined; weights?: FirstWeights | undefined }> {
  if (typeof given !== 'string') return { weights: given }
  const stored = storedRoundAt(root, given)
  if (stored) return { from: await latestDirectory(stored) }
  return { from: await copiedRoundAt(root, given), weights: await openFirstWeights(given, run) }
}

/** Returns the folder of the stored round that a path lies in, if it does. */
function storedRoundAt(root: string, path: string): string | undefined {
  const [first, name] = relative(resolve(root), resolve(path)).split(sep)
  return first === ROUNDS && name ? join(resolve(root), ROUNDS, name) : undefined
}

/** Returns the folder of the current round in `path`, if that is a copy of this run directory. */
async function copiedRoundAt(root: string, path: string): Promise<string | undefined> {
  const kept = existsSync(runPaths(path).specification) ? await storedRounds(root) : []
  const copy = kept.length > 0 && (await currentRound(path))
  if (!copy) return undefined
  // A branch may have the id of the run that it began from, but never its model.
  const same = kept.filter(({ run }) => run === copy.run)
  const isCopy =
    same.length > 0
      ? same.some(({ model }) => model === copy.model)
      : kept.at(-1)!.specification.ancestors?.includes(copy.run)
  return isCopy ? copy.directory : undefined
}

/**
 * Whether the first round began with these weights. A repeated command still names them, and must not discard the
 * rounds since.
 */
export async function beganSeries(root: string, path: string): Promise<boolean> {
  const kept = await storedRounds(root)
  // Once the first round is deleted its weights cannot be told from others, and the peer warns that it ignores them.
  if (kept[0]?.round !== 1) return true
  for (const { directory } of kept) {
    const { events } = runPaths(directory)
    for await (const event of existsSync(events) ? readEvents(events) : [])
      if (event.type === 'state' && event.detail === beginsWithText(path)) return true
  }
  return false
}

/** Returns the path of the weights that a directory's model began with, as far as its stored rounds tell. */
export async function firstWeightsOf(root: string): Promise<string | undefined> {
  const first = (await storedRounds(root)).findLast(kept => kept.checkpoint && isFirstOfItsModel(kept.specification))
  const events = first && runPaths(first.directory).events
  const prefix = beginsWithText('')
  for await (const event of events && existsSync(events) ? readEvents(events) : []) {
    if (event.type === 'step') break
    if (event.type === 'state' && event.detail?.startsWith(prefix)) return event.detail.slice(prefix.length)
  }
  return undefined
}

/**
 * Whether the events of a directory's run show that it began otherwise than with these weights. First weights that are
 * no longer in their place may have moved to this one.
 */
export async function beganOtherwise(root: string, path: string): Promise<boolean> {
  const { events } = runPaths(root)
  const prefix = beginsWithText('')
  let hasModel = false
  for await (const event of existsSync(events) ? readEvents(events) : []) {
    hasModel ||= event.type === 'checkpoint'
    if (event.type !== 'state') continue
    // The beginning may lie in another directory, or be lost in a compacted log.
    if (!hasModel && (event.resumed || 'merged' in event)) return false
    const first = event.detail?.startsWith(prefix) && event.detail.slice(prefix.length)
    if (first && (resolve(first) === resolve(path) || !existsSync(first))) return false
  }
  return hasModel
}
