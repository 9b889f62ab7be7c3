import { stat } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import type { TokenizerConfig } from '../../compute/data/tokenizers/open-tokenizer.ts'
import { hasSiteExperts } from '../../compute/models/registry.ts'
import { MurmurError } from '../../core/errors.ts'
import { storageError } from '../../core/files/storage.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import { runTokenizer } from '../model/run-tokenizer.ts'
import { shardNotes } from '../records/result-text.ts'
import { parseCanonical } from '../specification/canonical.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { type FoundCheckpoint, readCheckpoint, stateFolderOf } from './checkpoint.ts'
import { deliveredModel } from './delivered-model.ts'
import { isTrainedExpert, readExpert } from './expert-file.ts'
import { missingExpertText } from './missing-expert.ts'
import { EXPERT_WITHHELD, type ModelUse, withholdsExpert } from './model-audience.ts'
import { runPaths } from './run-directory.ts'
import { currentRound, earlierRoundNames, readRound, refuseUndone } from './stored-rounds.ts'

export interface OpenedCheckpoint extends FoundCheckpoint {
  specification: RunSpecification
  /** The tokenizer of a model of text. It names the run directory's copy of its file, if there is one. */
  tokenizer: TokenizerConfig | undefined
  /** The parameters of the site's pinned expert, which `state` does not include. Only `openForUse` adds them. */
  expert?: Float32Array | undefined
}

/**
 * Reads a checkpoint with its run's specification: a file, or the newest good one of a run directory or a folder of
 * checkpoints. A directory with earlier rounds gives its current model, also while the next round trains. A run
 * directory gives the model in best/ instead if its run ended with that choice. The result never has the site's
 * pinned expert: code that computes with the model calls `openForUse`, and says there whom the model is for.
 * @param onProblem called for each damaged checkpoint that was passed over, if another model than the newest is chosen,
 * and if the run ended without a shard or had one reset
 * @throws MurmurError `CHECKPOINT_INVALID` if there is no good checkpoint;
 * `MESSAGE_INVALID` if the specification in the checkpoint is not valid; `SPECIFICATION_INVALID` or `RECORD_INVALID` if
 * a directory with earlier rounds has a damaged run.yaml or adopted.json; `USAGE` if the checkpoint does not fit into
 * free memory, or all rounds are undone; `FORMAT_TOO_NEW` for a file of a newer murmur; `STORAGE_FAILED`
 */
export async function openCheckpoint(
  path: string,
  onProblem: (problem: MurmurError) => void,
): Promise<OpenedCheckpoint> {
  await refuseUndone(path)
  const root = (await offeredInstead(path, onProblem)) ?? path
  const { checkpoints } = runPaths(root)
  const isRun = await isDirectory(checkpoints)
  const newest = await readCheckpoint(isRun ? checkpoints : path)
  for (const problem of newest.problems) onProblem(problem)
  const onNotice = (message: string): void => onProblem(new MurmurError({ code: 'CHECKPOINT_INVALID', message }))
  const found = isRun ? await deliveredModel(root, newest, onNotice) : newest
  for (const note of shardNotes(found.state.progress?.result?.shards)) onNotice(`${path}: ${note}`)
  const specification = parseCanonical(found.state.specification, `the run specification in ${found.path}`)
  // Checkpoints lie in a folder of the run directory.
  const directory = runPaths(dirname(dirname(resolve(found.path))))
  const tokenizer = await runTokenizer(directory, specification)
  return { ...found, specification, tokenizer }
}

/** Returns the folder of an earlier round, if that and not the present one holds the directory's current model. */
async function offeredInstead(path: string, onProblem: (problem: MurmurError) => void): Promise<string | undefined> {
  if ((await earlierRoundNames(path)).length === 0) return undefined
  const [current, present] = [await currentRound(path), await readRound(path)]
  if (!current || !present || current.directory === present.directory) return undefined
  const other = present.checkpoint ? `; for round ${present.round}, pass ${runPaths(path).checkpoints}` : ''
  const message = `Using round ${current.round}, the last finished or adopted one in ${path}${other}`
  onProblem(new MurmurError({ code: 'CHECKPOINT_INVALID', message }))
  return current.directory
}

/** @throws MurmurError `CHECKPOINT_INVALID` unless the checkpoint holds as many parameters as its model has now */
export function requireParameters({ path, state }: OpenedCheckpoint, layout: ParameterLayout): void {
  const found = state.parameters.length
  if (found === layout.length) return
  throw new MurmurError({
    code: 'CHECKPOINT_INVALID',
    message: `The checkpoint ${path} has ${found} parameters: expected ${layout.length} for its model`,
    details: { path, found, expected: layout.length },
  })
}

/** Whether a path is a directory; false if nothing is there. @throws MurmurError `STORAGE_FAILED` */
export async function isDirectory(path: string): Promise<boolean> {
  try {
    return (await stat(path)).isDirectory()
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) return false
    throw storageError('open', path, error)
  }
}

/**
 * Opens a checkpoint as `openCheckpoint` does, and adds the site's pinned expert if this use may have it.
 * @param onProblem also called if the expert is missing, or is withheld from other peers
 * @throws MurmurError `CHECKPOINT_INVALID` if the expert is damaged; see `openCheckpoint`
 */
export async function openForUse(
  path: string,
  onProblem: (problem: MurmurError) => void,
  use: ModelUse,
): Promise<OpenedCheckpoint> {
  const opened = await openCheckpoint(path, onProblem)
  if (!hasSiteExperts(opened.specification.model) || use.expert === false) return opened
  const { tensors } = opened.state
  const stored = await readExpert(stateFolderOf(opened.path), tensors)
  const isTrained = stored !== undefined && isTrainedExpert(tensors, stored)
  if (isTrained && !withholdsExpert(use)) return { ...opened, expert: stored.parameters }
  const message = isTrained ? EXPERT_WITHHELD : await missingExpertText(opened.path)
  onProblem(new MurmurError({ code: 'CHECKPOINT_INVALID', message }))
  return opened
}

/** Whether an opened checkpoint has a site's expert: beside it, or in its parameters since the run's first weights. */
export const holdsExpert = ({ expert, specification }: OpenedCheckpoint): true | undefined =>
  expert !== undefined || specification.origin?.siteExpert ? true : undefined
