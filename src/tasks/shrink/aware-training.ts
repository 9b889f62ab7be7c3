import { rm, rmdir } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import type { Example } from '../../compute/data/examples/encode-conversation.ts'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { makeDirectory } from '../../core/files/storage.ts'
import { readGgufParameters } from '../../pretrained/gguf/open-gguf.ts'
import { planLosslessGguf } from '../../pretrained/gguf/plan-gguf.ts'
import { writeGguf } from '../../pretrained/gguf/write-gguf.ts'
import { validationSet } from '../../run/model/held-out-text.ts'
import type { OpenedLanguageModel } from '../../run/model/open-language-model.ts'
import { cachedModelPath } from '../../run/model-files/cached-model-path.ts'
import { identifyFiles } from '../../run/opening/identify-files.ts'
import { dataConfig } from '../../run/opening/settle-run.ts'
import type { SiteData } from '../../run/own-data/site-data.ts'
import { checkpointData } from '../../run/own-data/stored-data.ts'
import { runId } from '../../run/specification/run-id.ts'
import { type RedactionOptions, redactionOf } from '../options.ts'
import { planTraining, type TrainingPlanInit } from './plan-training.ts'
import { type TrainInPlaceInit, trainInPlace } from './retrain-model.ts'

/** Quantization-aware training of a model, ready to start or resume. */
export interface AwareTraining {
  /** The held-out examples, which the training does not see. */
  validation: readonly Example[]
  learningRate: number
  /**
   * Trains from the parameters that the model had when this was opened, and replaces them with the result.
   * @throws see `trainInPlace`
   */
  train(init: Omit<TrainInPlaceInit, 'directory'>): Promise<void>
  /** Deletes the training's checkpoints, and those of earlier attempts with other settings. */
  remove(): Promise<void>
}

/**
 * Prepares the training of `murmur quantize --steps`, in which the rounded model learns from its float32 self.
 * @param folder where an interrupted run is stored, so that it can resume
 * @throws MurmurError `STORAGE_FAILED`; see `planTraining` and `validationSet`; the signal's reason
 */
export async function openAwareTraining(
  model: OpenedLanguageModel,
  folder: string,
  init: TrainingPlanInit & RedactionOptions,
  signal: AbortSignal,
): Promise<AwareTraining> {
  const teacher = resolve(folder, 'teacher.gguf')
  const planned = await planTraining(model, teacher, init)
  await makeDirectory(folder)
  // `rmdir` fails if the folder still holds something, and the folder then stays.
  const removeIfEmpty = (): Promise<void> => rmdir(folder).catch(() => {})
  // `identifyFiles` copies the teacher into the model cache, so its file here can be deleted.
  const specification = await writeGguf(teacher, planLosslessGguf(model), signal)
    .then(() => identifyFiles(planned, process.cwd(), signal))
    .finally(() => rm(teacher, { force: true }).then(removeIfEmpty))
  const given = { data: init.data, reading: { redaction: await redactionOf(init) } }
  const own: SiteData = model.run ? await checkpointData({ ...model.run, path: model.path }, given) : given
  const reading = { redaction: own.reading?.redaction, hiddenRows: own.reading?.hiddenRows ?? 'skip' }
  const validation = await validationSet(await dataConfig(specification, { reading }), signal)
  // Edited data is split anew, so an earlier checkpoint may have trained on what is now held out.
  const attempt = sha256Of(JSON.stringify([runId(specification), validation])).slice(0, 16)
  const attempts = join(folder, 'attempts')
  return {
    validation,
    learningRate: specification.optimizer.learningRate,
    async train(launch) {
      await readGgufParameters(await cachedModelPath(specification.teacher!), model.memory)
      await trainInPlace(model, specification, { ...launch, reading, directory: join(attempts, attempt) }, signal)
    },
    remove: () => rm(attempts, { recursive: true }).then(removeIfEmpty),
  }
}
