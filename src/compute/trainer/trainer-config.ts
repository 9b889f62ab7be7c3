import type { Division } from '../../core/model/shard-layout.ts'
import type { TextFormat } from '../data/chat/text-format.ts'
import type { ExpertData } from '../data/open-data.ts'
import type { Redaction } from '../data/personal/redaction.ts'
import type { DataConfig } from '../data/registry.ts'
import type { TokenizerConfig } from '../data/tokenizers/open-tokenizer.ts'
import type { WeightFormat } from '../decoder/weight-format.ts'
import type { BackendChoice, Precision } from '../engine/engine.ts'
import type { DistillationSettings } from '../models/distillation-settings.ts'
import type { FrozenModels } from '../models/frozen-model.ts'
import type { ModelConfig } from '../models/registry.ts'
import type { ScheduleConfig } from '../optim/schedule.ts'
import type { UpdateSettings } from '../optim/update-settings.ts'
import type { PrivateSteps } from '../privacy/accountant.ts'
import type { PrivacyOptions } from '../privacy/privacy-settings.ts'

/** The configuration of a trainer, as plain data that can be sent to its thread. */
export interface TrainerConfig extends UpdateSettings {
  model: ModelConfig
  data: DataConfig
  schedule: ScheduleConfig
  /** Examples in a batch. */
  batch: number
  /** Length of the run, which the schedule spans: local steps, or tokens of the whole swarm. One of them is set. */
  steps?: number | undefined
  tokens?: number | undefined
  /** Determines the initial parameters, the data split and, with `stream`, the order of the batches. */
  seed: number
  shards: number | 'auto'
  /** How the model is cut into stages or slices. @default this peer has all of it, or some experts */
  division?: Division | undefined
  /** How the model learns from the teacher in `own.models`. @default it learns from the data alone */
  distillation?: DistillationSettings | undefined
  /** The forward pass sees the weights rounded to this format. @default as they are */
  quantization?: WeightFormat | undefined
  /** Whether peers average their gradients, which the backend must then hand out. @default false */
  averagesGradients?: boolean | undefined
  /** Whether partners have other data, so that honest ones may raise this peer's loss. @default only on examples */
  hasOwnData?: boolean | undefined
  /** The number of batches in one evaluation. */
  validationBatches: number
  /** Whether evaluation measures only those batches, and does not score answers. @default false */
  skipsAnswers?: boolean | undefined
  /** Settings of this peer alone. */
  own: {
    partition: { index: number; count: number }
    /** Distinguishes peers that share a partition. @default the partition's index */
    stream?: string
    /** The folder against which relative paths are resolved. */
    directory: string
    /** Paths of the data on this machine. @default those in the run's specification */
    data?: readonly string[]
    /** Paths of this peer's validation data. @default a share of the data is held out */
    validation?: readonly string[] | undefined
    /** What becomes of personal details in the training and validation data. @default nothing is scanned */
    redaction?: Redaction | undefined
    /** The chat template and end tokens of the run's base. @default those of the tokenizer */
    format?: TextFormat | undefined
    /** In a browser, which has no paths: text in the order of the run's documents, instead of `data`. None may be empty. */
    files?: readonly File[] | undefined
    /** The run's tokenizer, with the path of its file on this machine. @default as in the run's specification */
    tokenizer?: TokenizerConfig
    /** In a browser: the content of the run's tokenizer.json, if it has one. */
    tokenizerContent?: Uint8Array | undefined
    /** The experts that this peer hosts, if the model has some. */
    experts?: ExpertData | undefined
    /** The names of the experts that this peer trains, in a mixture of which it holds all experts. @default all */
    trains?: readonly string[] | undefined
    /** The stage or slice that this peer hosts, if the model has several. @default 0 */
    part?: number | undefined
    /** Folder for tokenised text. */
    cache: string
    /**
     * Absolute path of the model's file, if the model is a module.
     * @default the specification's path, in `directory`
     */
    model?: string
    /** The run's frozen models, such as a base or a teacher, already opened. @default the run names none */
    models?: FrozenModels | undefined
    compute: ComputeInit
    /** Differential privacy, which limits what this peer's gradients reveal about its data. @default they are exact */
    privacy?: PrivacyOptions | undefined
    /** What earlier rounds spent of the privacy budget. */
    earlierPrivacy?: readonly PrivateSteps[] | undefined
  }
}

/** How a peer computes. Depends on its hardware and is not part of the run's specification. */
export interface ComputeInit {
  /** `auto` selects the best backend that works on this machine. @default 'cpu' */
  backend?: BackendChoice
  /** CPU threads. Must be >= 1. @default the machine's cores, shared with its other peers */
  threads?: number
  /**
   * Number of micro-batches per step. Divides the memory for activations by the same number. Must divide `batch`.
   * @default 1
   */
  microBatches?: number
  /** Bytes that parameters, gradients and optimizer state may take; when fine-tuning, the whole process. @default no limit */
  memory?: number | undefined
  /** Precision of traced graphs. @default 'float32' */
  precision?: Precision
  /** Throws instead of falling back to another backend. @default false */
  strict?: boolean
}
