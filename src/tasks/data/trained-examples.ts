import { contentHash, readExamples } from '../../compute/data/examples/read-examples.ts'
import type { DataFile, ReadSettings } from '../../compute/data/files/data-file.ts'
import type { OpenData } from '../../compute/data/open-data.ts'
import { openPartition } from '../../compute/trainer/open-run.ts'
import { MurmurError } from '../../core/errors.ts'
import type { OpenedCheckpoint } from '../../run/checkpoint/open-checkpoint.ts'
import { trainerConfig } from '../../run/model/trainer-settings.ts'
import { dataConfig } from '../../run/opening/settle-run.ts'
import { checkpointData } from '../../run/own-data/stored-data.ts'
import type { TaskContext } from '../context.ts'
import { showTokenising } from '../show-progress.ts'

export type RunCheckpoint = Pick<OpenedCheckpoint, 'path' | 'specification' | 'tokenizer'>

/**
 * Returns the hashes of the examples in some files that a run's score must leave out, because this site trained on
 * them. Files that consist mostly of those are the training data, which the user means to measure, and lose nothing.
 * @throws MurmurError `DATA_INVALID`
 */
export async function trainedAmong(
  context: TaskContext,
  checkpoint: RunCheckpoint,
  { found, settings }: { found: { files: readonly DataFile[] }; settings: ReadSettings },
  { only, name }: { only?: ReadonlySet<number>; name?: string } = {},
): Promise<number[]> {
  const trained = await trainedHashes(context, checkpoint)
  const seen: number[] = []
  let all = 0
  for (const file of trained.size > 0 ? found.files : []) {
    for await (const example of readExamples(file, settings)) {
      const hash = contentHash(example)
      if (only && !only.has(hash)) continue
      all++
      if (trained.has(hash)) seen.push(hash)
    }
  }
  if (seen.length === 0) return []
  const isTestSet = 2 * seen.length < all
  const effect = isTestSet ? 'they are left out' : 'the scores overstate how the model does on new data'
  context.output.warn(
    `${seen.length} of these ${all} examples were trained on${name ? ` by ${name}` : ''}, so ${effect}`,
  )
  return isTestSet ? seen : []
}

/** How this site's data was split for a run; undefined if it has none. @throws MurmurError see `checkpointData`, `openPartition` */
export async function splitOfRun(
  { output, signal }: TaskContext,
  checkpoint: RunCheckpoint,
): Promise<Pick<OpenData, 'trainedHashes' | 'heldHashes'> | undefined> {
  const own = await checkpointData(checkpoint, {})
  if (!own.data) return undefined
  const { specification, tokenizer } = checkpoint
  const config = specification.base
    ? await dataConfig(specification, own, specification.stages ? tokenizer : undefined)
    : trainerConfig({ specification, tokenizer, partition: 0 }, { ...own, compute: {} })
  const data = await showTokenising(output, onProgress => openPartition(config, 0, { signal, onProgress }))
  data.train.close()
  return data
}

async function trainedHashes(context: TaskContext, checkpoint: RunCheckpoint): Promise<Set<number>> {
  const { output, signal } = context
  try {
    return new Set((await splitOfRun(context, checkpoint))?.trainedHashes?.())
  } catch (error) {
    if (!(error instanceof MurmurError) || signal.aborted) throw error
    output.line("The run's training data cannot be read here, so these examples were not compared with it")
    return new Set()
  }
}
