import { stat } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import type { TokenizerConfig } from '../../compute/data/open-tokenizer.ts'
import { MurmurError } from '../../core/errors.ts'
import type { ParameterLayout } from '../../core/layout.ts'
import { storageError } from '../../core/storage.ts'
import { runTokenizer } from '../setup/run-tokenizer.ts'
import { parseCanonical } from '../specification/canonical.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { type FoundCheckpoint, readCheckpoint } from './checkpoint.ts'
import { runPaths } from './run-directory.ts'

export interface OpenedCheckpoint extends FoundCheckpoint {
  specification: RunSpecification
  /** Of a model of text: with its file where the run directory keeps it, if it does. */
  tokenizer: TokenizerConfig | undefined
}

/**
 * Reads a checkpoint with its run's specification: a file, or the newest good one of a run directory or a folder of
 * checkpoints.
 * @param onProblem called for each damaged checkpoint that was passed over
 * @throws MurmurError `CHECKPOINT_INVALID`, `STORAGE_FAILED`, `MESSAGE_INVALID` for one of a later version of murmur
 */
export async function openCheckpoint(
  path: string,
  onProblem: (problem: MurmurError) => void,
): Promise<OpenedCheckpoint> {
  const { checkpoints } = runPaths(path)
  const found = await readCheckpoint((await isDirectory(checkpoints)) ? checkpoints : path)
  for (const problem of found.problems) onProblem(problem)
  const specification = parseCanonical(found.state.specification, `the run specification in ${found.path}`)
  // Checkpoints lie in a folder of the run directory.
  const directory = runPaths(dirname(dirname(resolve(found.path))))
  const tokenizer = await runTokenizer(directory, specification)
  return { ...found, specification, tokenizer }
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

/** False where there is nothing, or nothing that may be looked at. */
export async function isDirectory(path: string): Promise<boolean> {
  try {
    return (await stat(path)).isDirectory()
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) return false
    throw storageError('open', path, error)
  }
}
