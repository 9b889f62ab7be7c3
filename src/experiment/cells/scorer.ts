import { sum } from 'd3-array'
import type { Examples } from '../../compute/data/open-data.ts'
import { fromBatch } from '../../compute/data/routing/routed-batch.ts'
import type { Measurement } from '../../compute/engine/engine.ts'
import { openPartition } from '../../compute/trainer/open-run.ts'
import type { TrainerConfig } from '../../compute/trainer/trainer-config.ts'
import type { ScoredBatch, TrainerPool } from '../../compute/trainer/trainer-pool.ts'
import { rawBytes } from '../../core/bytes/raw-bytes.ts'
import { startSha256 } from '../../core/bytes/sha256.ts'
import { remember } from '../../core/math/remember.ts'
import type { Scored } from '../cell-record.ts'
import type { ScoringSize } from '../specification/scoring-size.ts'

/** The values in one batch of scored images. Larger batches are faster, but a convolution's activations grow with them. */
const BATCH_VALUES = 2 ** 17
/** The values in a batch's widest layer, if all are dense. A call of the graph costs as much as 100 rows of a small one. */
const DENSE_BATCH_VALUES = 2 ** 20
/** The most values of scored images that stay in memory as float32. A larger set is converted whenever it is scored. */
const STORED_VALUES = 2 ** 24

export interface ScorerInit {
  /** The size of the validation set that all cells share. @default that of the cell's own run */
  scoring?: ScoringSize | undefined
  /** The files of a test set, which then replaces the validation set. */
  test?: readonly string[] | undefined
}

/** Scores a cell's models. No peer has it, so nothing that a peer decides can depend on a test set. */
export interface Scorer extends Pick<TrainerPool, 'layout' | 'trunkLength'> {
  readonly scored: Scored
  evaluate(parametersOf: Parameters<TrainerPool['evaluate']>[0]): Promise<Measurement>
}

interface ScoringSet {
  examples: number
  batches(): Iterable<ScoredBatch>
  checksum: string
}

/** The test images of the last cell, by all that they depend on. Comparing them with the training data takes long. */
export type TestSets = Map<string, ScoringSet>

/**
 * Opens the examples that a cell is scored on, which do not depend on the cell's batch size.
 * @throws MurmurError if the test set cannot be read
 */
export async function openScorer(
  pool: TrainerPool,
  { scoring, test }: ScorerInit,
  kept: TestSets = new Map(),
): Promise<Scorer> {
  const { config, run } = await pool.open(0, 'scoring')
  const { batch, batches } = scoring ?? { batch: config.batch, batches: config.validationBatches }
  const description = run.data.describe()
  const images = async (inputs: number): Promise<ScoringSet | undefined> => {
    const sizes = { inputs, rows: batchRows(config.model, inputs) }
    if (!test) return run.data.heldOut && imageSet(run.data.heldOut, batch * batches, sizes)
    const key = JSON.stringify([test, config.data, config.own.data, sizes])
    if (kept.has(key)) return kept.get(key)
    const unseen = await run.data.openTestSet?.(test)
    if (unseen) remember(kept, key, imageSet(unseen, Infinity, sizes), 1)
    return unseen && kept.get(key)
  }
  const textSet = async (): Promise<ScoringSet> => {
    const isOwn = !test && batch === config.batch && batches === config.validationBatches
    const shared = { ...config, batch, validationBatches: batches, own: { ...config.own, validation: test } }
    const { train, validation, lengths } = isOwn ? run.data : await openPartition(shared, 0)
    if (!isOwn) train.close()
    // Examples of any length are packed, so the run's own graph takes any number of them.
    const sized = validation.map(each => ({ batch: each, ...(!lengths && { size: batch }) }))
    const rows = validation.map(each => each.sizes?.length ?? Math.round(batch * fromBatch(each).weight))
    return { examples: sum(rows), batches: () => sized, checksum: checksumOf(sized) }
  }
  const set = (description.kind === 'images' && (await images(description.inputs))) || (await textSet())
  return {
    layout: pool.layout,
    trunkLength: pool.trunkLength,
    scored: {
      set: test ? 'test' : 'validation',
      examples: set.examples,
      data: description.fingerprint,
      checksum: set.checksum,
    },
    evaluate: async parametersOf => withExactAccuracy(await pool.evaluate(parametersOf, set.batches()), set.examples),
  }
}

/** Undoes the rounding of the batches' float32 means, by which 9,700 of 10,000 examples could miss a target of 97%. */
function withExactAccuracy(measured: Measurement, examples: number): Measurement {
  const { accuracy = Number.NaN } = measured.metrics
  const exact = Math.round(accuracy * examples) / examples
  return Math.abs(exact - accuracy) < 1e-6
    ? { ...measured, metrics: { ...measured.metrics, accuracy: exact } }
    : measured
}

function batchRows(model: TrainerConfig['model'], inputs: number): number {
  const dense = model.kind === 'mlp' ? DENSE_BATCH_VALUES / Math.max(inputs, ...model.hidden) : 0
  return Math.ceil(Math.max(BATCH_VALUES / inputs, dense))
}

/** Takes up to `most` evenly spaced images. */
function imageSet(
  { count, batch }: Examples,
  most: number,
  { inputs, rows }: { inputs: number; rows: number },
): ScoringSet {
  const examples = Math.min(count, most)
  const indexes = Array.from({ length: examples }, (_, i) => Math.floor((i * count) / examples))
  function* batches(size: number): Generator<ScoredBatch> {
    for (let first = 0; first < examples; first += size) {
      const some = indexes.slice(first, first + size)
      yield { batch: batch(some), size: some.length }
    }
  }
  const stored = examples * inputs <= STORED_VALUES ? [...batches(rows)] : undefined
  // Cells with other models are compared by the checksum, so its batches must not depend on the model.
  const checksum = checksumOf(batches(Math.ceil(BATCH_VALUES / inputs)))
  return { examples, batches: () => stored ?? batches(rows), checksum }
}

function checksumOf(batches: Iterable<ScoredBatch>): string {
  const hash = startSha256()
  for (const { batch } of batches) for (const values of Object.values(batch)) hash.update(rawBytes(values))
  return hash.hex().slice(0, 16)
}
