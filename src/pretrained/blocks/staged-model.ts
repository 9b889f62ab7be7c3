import type { BlockRange } from '../../core/model/lent-blocks.ts'
import type { AnyModel, StreamedModel } from '../streamed-model.ts'

/** One pipeline stage of a trained model. */
export interface ModelStage {
  /** The name of the stage's shard, such as `stage-1`. */
  name: string
  range: BlockRange
  /** A SHA-256 that names this stage of this run between lender and borrower. */
  id: string
  /**
   * The SHA-256 of the stage's trained parameters. For another host's stage it comes from the run's result, which an
   * unfinished run lacks.
   */
  trained: string | undefined
}

/** A model of which this machine may have only one stage: only that stage's weights are read, and `lora` is that stage's. */
export interface StagedModel extends StreamedModel {
  stages: readonly ModelStage[]
  /** The one of `stages` that this machine holds. */
  own: ModelStage
  /** The number of values of a hidden state. */
  width: number
  /** Whether the model was fine-tuned from a base, and not trained from scratch. */
  hasBase: boolean
  step: number
}

export const isStaged = (model: AnyModel): model is StagedModel => 'stages' in model

/** Formats blocks as `--layers` takes them. */
export const layersOf = ({ first, count }: BlockRange): string => `${first}-${first + count - 1}`
