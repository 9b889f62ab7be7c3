import { existsSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { tensorValues } from '../../compute/replica/named-tensors.ts'
import type { StateVector } from '../../compute/replica/replica.ts'
import type { ExpertState } from '../../compute/replica/site-expert.ts'
import { replaceFile } from '../../core/files/replace-file.ts'
import { makeDirectory, storageError } from '../../core/files/storage.ts'
import type { StoredTensor } from '../../pretrained/huggingface/safetensors.ts'
import { stateFolderOf } from './checkpoint.ts'
import { type CheckpointState, readCheckpointFile, writeCheckpointFile } from './checkpoint-file.ts'
import { bareState } from './model-state.ts'
import { copySiteState } from './site-state.ts'

// A site's pinned expert is a second LoRA that only this site trains. It lies in the folder beside each of the site's
// checkpoints, and never in one: checkpoints are sent and passed on.

const FILE = 'expert.safetensors'

/** The checkpoint that an expert belongs to. `tensors` are those of the shared adapter. */
type Owner = Pick<CheckpointState, 'tensors' | 'step' | 'runId' | 'specification'>

export type StoredExpert = ExpertState & Pick<Owner, 'runId'>

/** Prefixes the tensors' names, so that the file cannot pass for a checkpoint of the shared adapter. */
const renamed = (tensors: readonly StoredTensor[]): StoredTensor[] =>
  tensors.map(({ name, shape }) => ({ name: `site.${name}`, shape }))

/** Writes the expert into a checkpoint's state folder, as a whole or not at all. @throws MurmurError `STORAGE_FAILED` */
export async function writeExpert(folder: string, expert: ExpertState, owner: Owner): Promise<void> {
  const path = join(folder, FILE)
  const vectors = Object.entries(expert.optimizer).map(([name, { tensors, values }]): [string, StateVector] => [
    name,
    { tensors: renamed(tensors), values },
  ])
  const stored = { ...expert, optimizer: Object.fromEntries(vectors), tensors: renamed(owner.tensors), tokens: 0 }
  try {
    await makeDirectory(folder)
    await replaceFile(path, async temporary => {
      await using file = await open(temporary, 'w')
      await writeCheckpointFile(file, { ...owner, ...bareState(owner.step), ...stored })
      await file.sync()
    })
  } catch (error) {
    throw storageError('write the expert', path, error)
  }
}

/**
 * Reads the expert in a checkpoint's state folder, if there is one.
 * @param tensors the tensors of the shared adapter
 * @throws MurmurError `CHECKPOINT_INVALID` if it is damaged or has other tensors; `STORAGE_FAILED`
 */
export async function readExpert(folder: string, tensors: readonly StoredTensor[]): Promise<StoredExpert | undefined> {
  const path = join(folder, FILE)
  if (!existsSync(path)) return undefined
  const { parameters, optimizer, optimizerAge, runId } = await readCheckpointFile(path, { tensors: renamed(tensors) })
  return { parameters, optimizer, optimizerAge, runId }
}

/** Whether an expert has made a step. Its B matrices begin as zeros, and until then it changes nothing. */
export function isTrainedExpert(
  tensors: readonly StoredTensor[],
  { parameters }: Pick<ExpertState, 'parameters'>,
): boolean {
  return [...tensorValues({ tensors, values: parameters })].some(
    ([name, values]) => name.endsWith('.lora_B.weight') && values.some(value => value !== 0),
  )
}

export const hasExpertFile = (checkpoint: string): boolean => existsSync(join(stateFolderOf(checkpoint), FILE))

/** Gives a checkpoint the expert of the one that it continues, if that has one. @throws MurmurError `STORAGE_FAILED` */
export async function inheritExpert(from: string, to: string): Promise<void> {
  if (hasExpertFile(from)) await copySiteState(stateFolderOf(from), stateFolderOf(to))
}
