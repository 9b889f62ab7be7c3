import type { Batch } from '../engine/engine.ts'
import type { BatchSource } from './batches.ts'
import type { TextFormat } from './chat/text-format.ts'
import type { FoundPrompt } from './examples/site-prompt.ts'
import type { Omissions } from './omissions.ts'
import type { DetailCount } from './personal/detail-counts.ts'
import type { Redaction } from './personal/redaction.ts'
import type { TokenizerPlace } from './tokenizers/open-tokenizer.ts'
import type { TokenCacheInit } from './tokens/token-cache.ts'

/** One peer's view of a run's data, opened by the kinds of data in `registry.ts`. */
export interface OpenData {
  readonly train: BatchSource
  /**
   * Returns batches of the same partition in another order, for a peer that shares it. They are closed with `train`.
   * @param hosted that peer's experts, if the model has some. @default the experts of `train`
   */
  reordered(stream: string | number | undefined, hosted?: readonly number[]): BatchSource
  /** Returns another partition of the same opened data, which costs only its indexes. Closing one closes all. */
  partition?(index: number): OpenData
  /** The partition cut into examples without overlap; absent where a router chooses them, or others have the data. */
  readonly examples?: Examples | undefined
  /**
   * The validation batches, which are the same on every peer. Where the model has experts, each batch belongs to one:
   * see `routing/routed-batch.ts`.
   */
  readonly validation: readonly Batch[]
  /** All held-out images, of which `validation` may have only some. */
  readonly heldOut?: Examples | undefined
  /** Reads a test set of images in the data's format. Images that the data has too are left out. */
  openTestSet?(paths: readonly string[]): Promise<Examples>
  /** At least the examples of `validation`, each as a batch of its own. Only for examples with answers. */
  readonly answers?: readonly Batch[] | undefined
  /** Whether those answers are sentences rather than labels. */
  readonly hasLongAnswers?: boolean
  /** Decodes an answer's tokens. Only data of examples has this. */
  answerText?(tokens: readonly number[]): string
  /** How many records of the training and validation data cannot be used. A test split is not counted. */
  readonly skipped?: number
  /** Fraction of all data in this peer's partition. */
  readonly share: number
  /** The class of each image in this peer's partition. */
  labels?(): string[]
  /**
   * The examples' lengths, if batches hold examples of any length (`examples/example-batch.ts`) rather than the model's
   * inputs.
   */
  readonly lengths?: ExampleLengths | undefined
  /** Files and records that were left out, a line each. */
  readonly warnings?: readonly string[]
  readonly omissions?: Omissions | undefined
  /** The personal details in the training and validation data, if that is text. */
  readonly details?: readonly DetailCount[]
  /** What the training examples have in common. */
  readonly prompt?: FoundPrompt | undefined
  /** The `contentHash` of each example that is not held out. */
  trainedHashes?(): number[]
  /** The `contentHash` of each example that is held out, in random order. */
  heldHashes?(): number[]
  describe(): DataDescription
}

/** The lengths of examples in input tokens, which leave out the last token of each. */
export interface ExampleLengths {
  mean: number
  /** The longest sequence. An example may have several: see `examples/example.ts`. */
  longest: number
  /** Tokens that the loss counts: the most in one sequence, and their share of all. */
  mostTrained: number
  trainedShare: number
}

/** Examples of a partition, each drawn by itself. */
export interface Examples {
  count: number
  /** Returns the examples with these indices as one batch. */
  batch(indices: readonly number[]): Batch
}

export interface OpenDataInit extends TokenizerPlace {
  /** Paths of the data on this machine. @default those in the settings */
  paths?: readonly string[]
  /** Paths of this machine's validation data. @default a share of the data is held out */
  validationPaths?: readonly string[] | undefined
  /** How personal details are treated. @default nothing is scanned */
  redaction?: Redaction | undefined
  /** The base's format for documents and conversations. @default no chat template, and the tokenizer's end token */
  format?: TextFormat | undefined
  /** The text in a browser, which has no paths, in the order of the run's documents. No file may be empty. */
  files?: readonly File[] | undefined
  /**
   * Examples in a batch, of training and validation alike. The same for every peer of a run, as is `context`: a
   * Dirichlet partition has at least a batch.
   */
  batchSize: number
  /** Tokens in a window of text; ignored for images. */
  context: number
  /** The most tokens that the base allows as `context`. @default there is no base */
  longestContext?: number | undefined
  /** This peer's partition. The count is the same for every peer of a run. */
  partition: { index: number; count: number }
  /** The run's seed: determines the split and, with `stream`, the order of the batches. */
  seed: number
  /** Gives peers that share a partition different batches. @default partition.index */
  stream?: string | number
  /** Number of batches in the fixed validation set. */
  validationBatches: number
  /** Set if a router distributes the text to the experts of a model. */
  experts?: ExpertData | undefined
  /** Cache of tokenised text. Not used for byte tokens, which are read from the text itself. */
  cache: TokenCacheInit
}

export interface ExpertData {
  /** Content of the run's router. */
  router: Uint8Array
  /** Indices of the experts for which this peer gets training batches. */
  hosted: readonly number[]
  /** Whether this machine's text is a cluster of its own, so that the peer trains on all partitions. @default false */
  ownText?: boolean
}

export type DataDescription = TextDescription | ImagesDescription

interface CommonDescription {
  /** A description of the data in one readable line. */
  summary: string
  /** A hash of names and sizes: the same for peers with the same data. */
  fingerprint: string
}

interface TextDescription extends CommonDescription {
  kind: 'text'
  vocabulary: number
  documents: number
  bytes: number
  /** The number of tokens in all the data. */
  tokens: number
  /** Bytes of text for each token that the validation set predicts. */
  bytesPerToken: number
  /** Tokens in this peer's partition and in the validation set. */
  trainTokens: number
  validationTokens: number
}

interface ImagesDescription extends CommonDescription {
  kind: 'images'
  /** Rows, columns and channels of an image, of which `inputs` is the product. */
  shape: readonly [number, number, number]
  inputs: number
  classes: number
  trainExamples: number
  validationExamples: number
}

/** Steps in which a peer sees its data once; 0 where a router or other peers choose it. */
export const epochSteps = ({ examples }: OpenData, batchSize: number): number => (examples?.count ?? 0) / batchSize
