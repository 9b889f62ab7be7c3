import { rm, rmdir } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import type { Sequence } from '../../compute/data/examples/example.ts'
import { textData } from '../../compute/data/text-data.ts'
import { findTextFiles } from '../../compute/data/text-input.ts'
import type { WeightFormat } from '../../compute/decoder/weight-format.ts'
import { tensorOf } from '../../compute/models/model-memory.ts'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { makeDirectory } from '../../core/files/storage.ts'
import { rootMeanSquare } from '../../core/vectors/vector.ts'
import { readGgufParameters } from '../../pretrained/gguf/open-gguf.ts'
import { planLosslessGguf } from '../../pretrained/gguf/plan-gguf.ts'
import { writeGguf } from '../../pretrained/gguf/write-gguf.ts'
import { validationSet } from '../../run/model/held-out-text.ts'
import type { OpenedLanguageModel } from '../../run/model/open-language-model.ts'
import { cachedModelPath } from '../../run/model-files/cached-model-path.ts'
import { identifyFiles } from '../../run/opening/identify-files.ts'
import { dataConfig } from '../../run/opening/settle-run.ts'
import { type SiteData, withReading } from '../../run/own-data/site-data.ts'
import { checkpointData } from '../../run/own-data/stored-data.ts'
import { parseSpecification } from '../../run/specification/parse.ts'
import { runId } from '../../run/specification/run-id.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { type RedactionOptions, redactionOf } from '../options.ts'
import { type TrainInPlaceInit, trainInPlace } from './retrain-model.ts'

export interface TrainingPlanInit {
  weights: Exclude<WeightFormat, 'float32'>
  steps: number
  /** The files to train on. @default the run's, or the text that ships with murmur */
  data?: readonly string[] | undefined
  /** The peak learning rate of AdamW. @default in proportion to the distance between two quantized values */
  learningRate?: number | undefined
}

/** The longest sequence in tokens, unless the model's run has its own. */
const CONTEXT = { documents: 128, examples: 1024 }
/** The size of a batch: in tokens for documents, and in examples otherwise. */
const TOKENS = 256
const EXAMPLES = 4
/**
 * The learning rate relative to the weights' root mean square. Values of 8 bits lie 16 times as close as those of 4.
 */
const RELATIVE_RATE = { int4: 5e-4, int8: 5e-4 / 16 }

/**
 * Returns the specification of the run in which a rounded model learns from its float32 self. For a checkpoint it
 * reuses the seed, context and data settings of the checkpoint's run, and so its validation set: neither run trains on
 * it.
 * @param teacher the GGUF file of the float32 model
 * @throws MurmurError `CORPUS_MISSING`, `DATA_INVALID`, `SPECIFICATION_INVALID`
 */
async function planTraining(
  model: OpenedLanguageModel,
  teacher: string,
  init: TrainingPlanInit,
): Promise<RunSpecification> {
  const { weights, steps, learningRate = defaultRate(model, weights) } = init
  const run = model.run?.specification
  const own = run && (await checkpointData({ path: model.path, specification: run }, { data: init.data }))
  const text =
    run?.data.kind === 'text'
      ? withReading(run.data, { ...own?.reading, redaction: undefined })
      : textData.settings.parse({ partitions: 1 })
  const paths = init.data ?? own?.data ?? text.paths
  const { content } = await findTextFiles({ paths, directory: process.cwd() }, text)
  const context = run && 'context' in run.model ? run.model.context : Math.min(CONTEXT[content], model.model.context)
  return parseSpecification(
    JSON.stringify({
      name: 'quantization',
      seed: run?.seed,
      model: { ...model.settings, context },
      teacher: { file: teacher, template: true },
      quantization: weights,
      data: { ...text, paths, tokenizer: model.run?.tokenizer },
      batch: content === 'examples' ? EXAMPLES : Math.ceil(TOKENS / context),
      steps,
      optimizer: { kind: 'adamw', learningRate, weightDecay: 0 },
      // The int8 codec rounds by more than a step moves a weight, and an exchange waits for slow steps on both sides.
      averaging: { algorithm: 'pairwise', codec: 'float16', timeout: 120 },
      checkpoint: { every: 100, keep: 1 },
      evaluation: { every: steps, batches: 1 },
    }),
  )
}

function defaultRate({ memory }: OpenedLanguageModel, weights: TrainingPlanInit['weights']): number {
  const sizes = memory.layout.tensors
    .filter(({ matrices }) => matrices)
    .map(({ name }) => rootMeanSquare(tensorOf(memory, name)))
    .sort((a, b) => a - b)
  return Number((RELATIVE_RATE[weights] * sizes[sizes.length >> 1]!).toPrecision(2))
}

/** Quantization-aware training of a model, ready to start or resume. */
export interface AwareTraining {
  /** The held-out examples, which the training does not see. */
  validation: readonly Sequence[]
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
      await trainInPlace(
        model,
        specification,
        { ...launch, reading, keepsDetails: init.redact === false, directory: join(attempts, attempt) },
        signal,
      )
    },
    remove: () => rm(attempts, { recursive: true }).then(removeIfEmpty),
  }
}
