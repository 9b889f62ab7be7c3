import type { ExpertData } from '../../compute/data/open-data.ts'
import { shippedText } from '../../compute/data/paths/placeholders.ts'
import type { TokenizerConfig } from '../../compute/data/tokenizers/open-tokenizer.ts'
import type { FrozenModels } from '../../compute/models/frozen-model.ts'
import { updateSettingsOf } from '../../compute/optim/update-settings.ts'
import type { PrivacyOptions } from '../../compute/privacy/privacy-settings.ts'
import type { ComputeInit, TrainerConfig } from '../../compute/trainer/trainer-config.ts'
import { type SiteData, withReading } from '../own-data/site-data.ts'
import { divisionOf } from '../specification/division.ts'
import { runFeatures } from '../specification/run-features.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { STEPS_OF_TIME, trainsTogether } from '../specification/sites.ts'
import { trainerFolders } from './trainer-folders.ts'

/** What one peer does in a run. */
export interface TrainerRole {
  specification: RunSpecification
  /** Which partition of the data it trains on. */
  partition: number
  /** Distinguishes peers that share a partition. @default the partition's index */
  stream?: string
  /** The run's tokenizer, with the path of this machine's copy. @default as the specification names it */
  tokenizer?: TokenizerConfig
  /** In a browser, which has no paths: the content of the run's tokenizer.json, if it has one. */
  tokenizerContent?: Uint8Array | undefined
  /** The experts that it hosts, where the model has some. */
  experts?: ExpertData | undefined
  /** The names of the experts that it trains, where it holds all. @default all */
  trains?: readonly string[]
  /** The models that the run names and does not train, opened. @default it names none */
  models?: FrozenModels | undefined
  /** The stage or slice that it hosts, where the model is cut. @default it hosts the whole model */
  part?: number | undefined
  earlierPrivacy?: TrainerConfig['own']['earlierPrivacy']
}

/** The settings that differ from machine to machine, and do not change the run's id. */
export interface TrainerMachine extends Pick<SiteData, 'reading'> {
  /** Where the data is. @default where the specification names it */
  data?: readonly string[]
  /** Where the validation data is. @default a share of the data is held out */
  validation?: readonly string[] | undefined
  /** In a browser, which has no paths: what it trains on. */
  files?: readonly File[]
  /** The absolute path of a custom model's file. @default where the specification names it */
  model?: string
  compute: ComputeInit
  /** Leaves exact match and chrF out of the report, for a caller that scores the model itself. @default false */
  skipsAnswers?: boolean | undefined
  /** The settings of differential privacy. @default it trains without */
  privacy?: PrivacyOptions | undefined
}

/** Builds the trainer's settings, from the run's specification and this machine's. */
export function trainerConfig(role: TrainerRole, machine: TrainerMachine): TrainerConfig {
  const { data: paths, files, model: file, compute, privacy } = machine
  const { specification, partition, stream, tokenizer, tokenizerContent, experts, trains, part, models } = role
  const { model, teacher, data, schedule, batch, steps, tokens, seed, shards, evaluation } = specification
  const { redaction = { replace: false }, ...reading } = machine.reading ?? {}
  const isScanned = redaction.replace || paths?.some(path => path !== shippedText)
  return {
    model,
    data: withReading(data, reading),
    ...updateSettingsOf(specification),
    schedule,
    batch,
    steps: specification.time === undefined ? steps : STEPS_OF_TIME,
    tokens,
    hasOwnData: trainsTogether(specification),
    seed,
    shards,
    division: part === undefined ? undefined : divisionOf(specification),
    averagesGradients: runFeatures(specification).gradientAveraging,
    skipsAnswers: machine.skipsAnswers,
    validationBatches: evaluation.batches,
    distillation: teacher && { share: teacher.share },
    quantization: specification.quantization,
    own: {
      partition: { index: partition, count: data.partitions },
      stream,
      ...trainerFolders(),
      data: paths,
      validation: machine.validation,
      ...(isScanned && { redaction }),
      format: (teacher?.template ? models?.teacher : models?.base)?.format,
      files,
      tokenizer,
      tokenizerContent,
      experts,
      trains,
      part,
      models,
      model: file,
      compute,
      privacy,
      earlierPrivacy: role.earlierPrivacy,
    },
  }
}
