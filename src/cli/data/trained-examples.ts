import { contentHash, readExamples } from '../../compute/data/examples/read-examples.ts'
import type { DataFile, ReadSettings } from '../../compute/data/files/data-file.ts'
import { openPartition } from '../../compute/trainer/open-run.ts'
import { MurmurError } from '../../core/errors.ts'
import type { OpenedCheckpoint } from '../../peer/checkpoint/open-checkpoint.ts'
import { checkpointData } from '../../peer/own-data/stored-data.ts'
import { dataConfig } from '../../peer/progress/settle-run.ts'
import { trainerConfig } from '../../peer/setup/trainer-settings.ts'
import type { CommandContext } from '../command.ts'
import { showTokenising } from '../progress/tokenising.ts'

/** Says how many of the examples in some files are also in this site's training data. @throws MurmurError `DATA_INVALID` */
export async function warnOfTrained(
  context: CommandContext,
  checkpoint: OpenedCheckpoint,
  files: readonly DataFile[],
  settings: ReadSettings,
): Promise<void> {
  const trained = await trainedHashes(context, checkpoint)
  let [seen, all] = [0, 0]
  for (const file of trained.size > 0 ? files : []) {
    for await (const example of readExamples(file, settings)) {
      all++
      if (trained.has(contentHash(example))) seen++
    }
  }
  if (seen > 0)
    context.output.warn(
      `${seen} of these ${all} examples were trained on, so the scores overstate how the model does on new data`,
    )
}

async function trainedHashes({ output, signal }: CommandContext, checkpoint: OpenedCheckpoint): Promise<Set<number>> {
  try {
    const own = await checkpointData(checkpoint, {})
    if (!own.data) return new Set()
    const { specification, tokenizer } = checkpoint
    const config = specification.base
      ? await dataConfig(specification, own)
      : trainerConfig({ specification, tokenizer, partition: 0 }, { ...own, compute: {} })
    const data = await showTokenising(output, onProgress => openPartition(config, 0, { signal, onProgress }))
    data.train.close()
    return new Set(data.trainedHashes?.())
  } catch (error) {
    if (!(error instanceof MurmurError) || signal.aborted) throw error
    output.line("The run's training data cannot be read here, so these examples were not compared with it")
    return new Set()
  }
}
