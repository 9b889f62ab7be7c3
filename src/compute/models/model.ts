import type { Scalar, Tensor } from '@tensorflow/tfjs-core'
import type { Random } from '../../core/math/random.ts'
import type { TensorSpec } from '../../core/model/layout.ts'
import type { ModelMemory } from './model-memory.ts'

/** Named tensors: a model's parameters, or a batch's inputs. */
export type NamedTensors = Readonly<Record<string, Tensor>>

export interface InputSpec {
  name: string
  shape: readonly number[]
  dtype: 'int32' | 'float32'
}

/**
 * A part of a model that can be computed separately, such as an embedding, a block or a head: parameters, and plain
 * TensorFlow.js code from its input to its output. A model is a sequence of parts; the output of each is the input of
 * the next.
 */
export interface ModelPart {
  /** The part's name, such as `embedding` or `blocks-3`. */
  readonly name: string
  /**
   * The parameters that belong to this part alone. An expert's parameters set `part` to the expert's name, which groups
   * them over all layers.
   */
  readonly parameters: readonly (Omit<ModelParameter, 'part'> & Partial<Pick<ModelParameter, 'part'>>)[]
  /** Names of other parts' parameters that this part also reads. For example, a head may use the embedding. */
  readonly borrowed?: readonly string[]
  /** Shape and type of its input for one example. */
  readonly input: Pick<InputSpec, 'shape' | 'dtype'>
  /**
   * Computes [batch, ...input] -> [batch, ...output]. The last part returns logits.
   * @param parameters the part's own and borrowed parameters
   * @param training given only in training
   * @param packing given where the input is one row of several examples
   */
  run(parameters: NamedTensors, input: Tensor, training?: PartTraining, packing?: Packing): Tensor
  /** Parts of a model with equal signatures compute the same function of their parameters, taken in order. */
  readonly signature?: string
  /** The layers that `run` consists of, if tensor parallelism can split each of them among peers. */
  readonly layers?: readonly ResidualLayer[]
}

/** Parameters, and what is computed with them. */
export type Layer = Pick<ModelPart, 'parameters' | 'run'>

/** A layer whose output is added to its input: x + branch(norm(x)). The outputs of all slices of a branch add up to that of the whole. */
interface ResidualLayer {
  readonly norm: ModelPart
  branch(slice: SliceOf): ModelPart
}

/** One of `count` slices of about equal size under tensor parallelism. `index` counts from 0. */
export interface SliceOf {
  index: number
  count: number
}

/** Several examples in one row of tokens. */
export interface Packing {
  /** The position of each token within its example, int32 [time]. */
  positions: Tensor
  /** [time, time], added to the attention scores in place of the causal mask. It must hide later tokens too. */
  mask: Tensor
  /** int32 [n]: the places in the row whose logits are needed. */
  rows: Tensor
}

export interface PartTraining {
  /** Receives what the part adds to the loss. */
  penalties: Scalar[]
  /** Names of the shards that get gradients. @default all */
  trains?: readonly string[] | undefined
}

/**
 * A model as plain TensorFlow.js code, independent of the backend: the engine traces `loss` to a graph, and the same
 * function runs eagerly on any tfjs backend.
 */
export interface Model {
  /**
   * The parts that `loss`, `evaluate` and `logits` are composed of; absent if the user's code defines the loss as one
   * function.
   */
  readonly parts?: readonly ModelPart[]
  /** The trained parameters, part by part in data-flow order. */
  readonly parameters: readonly ModelParameter[]
  /**
   * Parameters that training reads and never changes, such as those of a base model. `loss`, `evaluate` and `logits`
   * get them by name beside the others. They are not in the layout, in checkpoints or in what peers exchange.
   */
  readonly frozen?: ModelMemory | undefined
  /**
   * Whether `loss` is a mean over examples that do not affect each other, without random values. The engine may then
   * compute pieces of a batch separately. @default false
   */
  readonly separable?: boolean | undefined
  /** Returns the inputs in a batch of `batchSize` examples. */
  inputs(batchSize: number): readonly InputSpec[]
  /**
   * Returns the mean loss over the batch, which training minimises, in nats per predicted symbol. It is pure, and
   * creates no variables.
   * @param trains the names of the shards that get gradients, on which a model with experts depends. @default all
   */
  loss(parameters: NamedTensors, batch: NamedTensors, trains?: readonly string[]): Scalar
  /**
   * Returns the loss in evaluation, without dropout and batch statistics, and metrics. All are means over the batch.
   */
  evaluate(parameters: NamedTensors, batch: NamedTensors): Measured
  /** Inference, if the model supports it: a batch's `inputs` -> logits, with the batch as the first axis. */
  logits?(parameters: NamedTensors, inputs: Tensor): Tensor
  /** Returns the number of predicted symbols in a batch of `batchSize` examples. */
  tokens(batchSize: number): number
}

/** The loss, and metrics by name. */
export interface Measured {
  readonly loss: Scalar
  readonly [metric: string]: Scalar
}

/** A model that continues a sequence. */
export interface SequenceModel extends Model {
  /** Longest sequence, in tokens. */
  readonly context: number
  readonly vocabulary: number
  /**
   * Maps int32 tokens [batch, time] to logits [batch, time, vocabulary]. With `packing`, which built-in models accept,
   * the logits are [n, vocabulary].
   */
  logits(parameters: NamedTensors, tokens: Tensor, packing?: Packing): Tensor
  /** Returns the training loss of a batch of `packedModel`. @default the cross-entropy of its targets */
  packedLoss?(parameters: NamedTensors, batch: NamedTensors, packing: Packing): Scalar
}

/** Which values of a tensor a slice has: the units [from, to) of an axis, or of each of its equal `groups`. */
export interface Cut {
  /** The shape of the whole tensor. */
  shape: readonly number[]
  axis: number
  groups: number
  from: number
  to: number
}

export interface ModelParameter extends TensorSpec {
  /** Which values of the whole tensor this parameter has, if it belongs to a slice. @default all */
  cut?: Cut
  /** For the weight of a dense layer, which of its two axes has the layer's inputs. */
  inputsAxis?: 0 | 1
  /** Fills a tensor of this parameter's size with its initial values. */
  initialize(values: Float32Array, random: Random): void
}
