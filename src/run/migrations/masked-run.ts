import { existsSync } from 'node:fs'
import { copyFile, cp, open, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { renameFile, replaceFile } from '../../core/files/replace-file.ts'
import { failedTo, makeDirectory, storageError, syncDirectory } from '../../core/files/storage.ts'
import { answerNeeded } from '../../core/question.ts'
import { readHeader } from '../../pretrained/huggingface/safetensors-file.ts'
import { listCheckpoints, stateFolderOf, writeCheckpoint } from '../checkpoint/checkpoint.ts'
import { type PagedCheckpoint, readPagedCheckpoint } from '../checkpoint/checkpoint-file.ts'
import { openRunDirectory, runPaths, siteDirectoryOf } from '../checkpoint/run-directory.ts'
import { runsFrom } from '../checkpoint/successor.ts'
import { type Override, writtenIn } from '../specification/overrides.ts'
import { canonicalSpecification, runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { asMaskedAllReduce, isMaskedMean } from './masked-settings.ts'

// Under masked `local-sgd` and `moshpit`, a site showed only the last secure mean. Its checkpoints hold that mean, but
// beside it an optimizer that is made of the site's own gradients, and some hold the site's own parameters instead.
// Under masked `all-reduce`, joiners get both parameters and optimizer. So before such a run goes on, its checkpoints
// are set aside, and a new one holds the mean alone.

/** The folder of what was set aside, with one folder a run. That of a run also says that the user has agreed. */
const ASIDE = 'masked-mean'

/** Lists the files in which a user's own loop has its optimizer. */
const loopOptimizers = async (directory: string): Promise<string[]> =>
  (await readdir(directory)).filter(name => /^optimizer(-\d+-of-\d+)?\.pt$/.test(name))

const asideOf = (directory: string, run: RunSpecification): string => join(directory, ASIDE, runId(run))

/** Returns `local-sgd` or `moshpit` for a run that began with their masked means, as its stored text tells. */
export function maskedMeanOf(run: RunSpecification): string | undefined {
  const { averaging } = JSON.parse(canonicalSpecification(run)) as { averaging: unknown }
  return isMaskedMean(averaging) ? String(averaging.algorithm) : undefined
}

/**
 * Lets the command that began such a run ask for masked `all-reduce`, as it is refused for any other directory.
 * @param file the user's parsed run.yaml
 */
export async function overridesForMaskedRun(
  directory: string,
  file: unknown,
  overrides: readonly Override[],
): Promise<readonly Override[]> {
  const written = writtenIn('averaging', file, overrides)
  if (!isMaskedMean(written)) return overrides
  const { runs } = await runsFrom(runPaths(directory).root)
  if (!existsSync(join(directory, ASIDE)) && !runs.some(({ specification }) => maskedMeanOf(specification)))
    return overrides
  const value = JSON.stringify(asMaskedAllReduce(written))
  const others = overrides.filter(({ key }) => key.split('.')[0] !== 'averaging')
  return [...others, { key: 'averaging', value, from: 'The stored run' }]
}

/** Like `overridesForMaskedRun`, for the settings of a user's own loop. */
export async function settingsForMaskedRun(
  directory: string,
  settings: Readonly<Record<string, unknown>> = {},
): Promise<Record<string, unknown>> {
  const given = Object.entries(settings).map(([key, value]) => ({ key, value: JSON.stringify(value), from: key }))
  const overrides = await overridesForMaskedRun(directory, {}, given)
  return Object.fromEntries(overrides.map(({ key, value }) => [key, JSON.parse(value)]))
}

interface MigrateInit {
  migrate?: boolean | undefined
  /** Whether the site trains without a network, and so shows nothing. */
  isAlone?: boolean
  /** A user's own loop, with the progress of a checkpoint that it has loaded by itself. */
  external?: { progress?: { step: number } | undefined } | undefined
}

/**
 * Makes the runs of masked means in a directory and its continuations fit to go on. Call it before anything reads their
 * checkpoints to train on. It takes the locks itself.
 * @throws MurmurError `ANSWER_NEEDED` without `migrate`, once; `USAGE` for a loop with its own checkpoint; `STORAGE_FAILED`
 */
export async function migrateMaskedRuns(path: string, { migrate, isAlone, external }: MigrateInit): Promise<void> {
  for (const { directory, specification } of (await runsFrom(runPaths(path).root)).runs) {
    const algorithm = maskedMeanOf(specification)
    if (!algorithm) continue
    const aside = asideOf(directory, specification)
    const began = `The run in ${directory} began with masked ${algorithm}, which murmur no longer has.`
    if (external?.progress?.step && (!existsSync(aside) || (await listCheckpoints(aside)).length > 0)) {
      const message = `${began} Your loop's own checkpoint may hold this site's unmasked parameters, which masked all-reduce would show: start without that checkpoint and without step=, and the run goes on from its last secure mean`
      throw new MurmurError({ code: 'USAGE', message })
    }
    if (existsSync(aside)) continue
    const { checkpoints } = runPaths(directory)
    const isTrained = (await listCheckpoints(checkpoints)).length > 0 || (await loopOptimizers(directory)).length > 0
    if (!isTrained) continue
    const mean = await lastMean([checkpoints, `${aside}.tmp`])
    if (isAlone && !mean) continue
    if (!migrate) {
      const from = mean
        ? `from the secure mean of step ${mean.state.step}, with a new optimizer`
        : "from the other sites' model or else from the start, since no checkpoint here holds a secure mean"
      const situation = `${began} It can go on under masked all-reduce, ${from}. All sites then make every step together, and each must agree. The present checkpoints are kept in ${aside}.`
      throw answerNeeded({ situation, question: 'Go on under masked all-reduce?', flag: '--migrate' })
    }
    await setAside(directory, aside, mean)
  }
}

/** Notes that a directory which has just taken such a run holds nothing of its masked means, so that it never asks. */
export async function markMaskedRun(directory: string, run: RunSpecification): Promise<void> {
  if (!maskedMeanOf(run)) return
  await makeDirectory(asideOf(directory, run)).catch(failedTo('write', directory))
}

/** Names the algorithms that have trained the run in a directory, for its report. */
export async function algorithmsOf(directory: string, run: RunSpecification): Promise<string> {
  const began = maskedMeanOf(run)
  if (!began) return run.averaging.algorithm
  const { checkpoints } = runPaths(directory)
  const aside = asideOf(siteDirectoryOf(join(checkpoints, 'any')), run)
  const [[newest], mean] = await Promise.all([listCheckpoints(checkpoints), lastMean([aside])])
  return existsSync(aside) && (newest?.step ?? 0) > (mean?.state.step ?? 0) ? `${began}, then all-reduce` : began
}

interface Mean {
  name: string
  state: PagedCheckpoint
}

/** Finds the newest good checkpoint that holds a secure mean, or the model that the run starts from. */
async function lastMean(folders: readonly string[]): Promise<Mean | undefined> {
  const listed = await Promise.all(
    folders.map(async folder => (await listCheckpoints(folder)).map(each => ({ ...each, folder }))),
  )
  for (const { folder, name } of listed.flat().toSorted((a, b) => b.step - a.step)) {
    const path = join(folder, name)
    const state = await readPagedCheckpoint(path, {}).catch((error: unknown) => {
      if (!isErrorCode(error, 'CHECKPOINT_INVALID')) throw error
    })
    // The snapshot of a swarm lists no hosts.
    if (state && (state.step === 0 || !state.hosts || (await hasGeneration(path)))) return { name, state }
  }
  return undefined
}

/** Whether a checkpoint counts the sums that led to its parameters, which it did only if those were a secure mean. */
async function hasGeneration(path: string): Promise<boolean> {
  await using file = await open(path)
  const { progress = '{}' } = (await readHeader(file, path)).header.metadata
  return 'generation' in (JSON.parse(progress) as object)
}

/** The folder gets its name last. After a crash the user is asked again, and every step can be repeated. */
async function setAside(root: string, aside: string, mean: Mean | undefined): Promise<void> {
  const directory = await openRunDirectory(root)
  const { checkpoints } = directory.paths
  const draft = `${aside}.tmp`
  try {
    await makeDirectory(draft)
    for (const { name } of await listCheckpoints(checkpoints)) {
      const [from, to] = [join(checkpoints, name), join(draft, name)]
      if (existsSync(stateFolderOf(from))) await cp(stateFolderOf(from), stateFolderOf(to), { recursive: true })
      // The mean is copied, so that the directory is never without its model.
      if (name !== mean?.name) await renameFile(from, to)
      else if (!existsSync(to)) await replaceFile(to, temporary => copyFile(from, temporary))
    }
    for (const name of await loopOptimizers(root)) await renameFile(join(root, name), join(draft, name))
    await syncDirectory(draft)
    if (mean) {
      const state = await readPagedCheckpoint(join(draft, mean.name), {})
      await writeCheckpoint(checkpoints, { ...state, optimizer: {}, optimizerAge: 0 }, { keep: 1 })
    }
    await renameFile(draft, aside)
  } catch (error) {
    throw storageError('set aside the checkpoints of', root, error)
  } finally {
    await directory.close()
  }
}
