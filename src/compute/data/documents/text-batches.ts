import type { Random } from '../../../core/math/random.ts'
import type { Batch } from '../../engine/engine.ts'
import type { BatchSource } from '../batches.ts'
import type { Examples } from '../open-data.ts'
import type { Segment } from '../partitions/partition.ts'
import type { TokenSequence } from '../tokens/token-sequence.ts'
import { indexAt, startsOf } from './corpus.ts'

/** A part of the corpus. Its segments are unrelated to each other, so no window spans two. */
export interface CorpusPortion {
  tokens: TokenSequence
  segments: readonly Segment[]
}

export interface TextBatchShape {
  /** Windows in a batch. */
  batchSize: number
  /** Tokens in a window. */
  context: number
}

/**
 * Samples windows at uniformly random positions of a part, with replacement. Each batch holds `inputs` and `targets`,
 * int32 [batchSize * context]; a target is the token that follows its input. A segment must have more than `context`
 * tokens.
 */
export function textBatches(part: CorpusPortion, shape: TextBatchShape, random: Random): BatchSource {
  const windows = new Windows(part, shape)
  const batch = emptyBatch(shape)
  return {
    next: () => {
      for (let row = 0; row < shape.batchSize; row++) windows.copy(random.integer(windows.count), batch, row)
      return batch
    },
    save: () => random.save(),
    restore: state => random.restore(state),
    close: () => part.tokens.close(),
  }
}

/** Returns `batches` batches of windows that are spread evenly over a part, and are the same on every peer. */
export function evenTextBatches(part: CorpusPortion, shape: TextBatchShape, batches: number): Batch[] {
  const windows = new Windows(part, shape)
  const rows = batches * shape.batchSize
  return Array.from({ length: batches }, (_, i) => {
    const batch = emptyBatch(shape)
    for (let row = 0; row < shape.batchSize; row++) {
      windows.copy(Math.floor(((i * shape.batchSize + row) * windows.count) / rows), batch, row)
    }
    return batch
  })
}

/** Cuts a part into neighbouring windows. Each token, be it input or target, is in one of them only. */
export function textExamples(part: CorpusPortion, { context }: Pick<TextBatchShape, 'context'>): Examples {
  const windows = new Windows(part, { context }, context + 1)
  return {
    count: windows.count,
    batch: indices => {
      const batch = emptyBatch({ batchSize: indices.length, context })
      for (const [row, index] of indices.entries()) windows.copy(index, batch, row)
      return batch
    },
  }
}

type TextBatch = Readonly<Record<'inputs' | 'targets', Int32Array>>

export function emptyBatch({ batchSize, context }: TextBatchShape): TextBatch {
  return { inputs: new Int32Array(batchSize * context), targets: new Int32Array(batchSize * context) }
}

/** The windows of a part, by their position. */
export class Windows {
  /** Number of positions at which a window can begin. */
  readonly count: number
  readonly #part: CorpusPortion
  readonly #starts: Float64Array
  readonly #context: number
  readonly #stride: number
  /** One window and the token after it. */
  readonly #window: Int32Array

  /** @param stride the tokens from the start of one window to the start of the next */
  constructor(part: CorpusPortion, { context }: Pick<TextBatchShape, 'context'>, stride = 1) {
    const counts = part.segments.map(({ length }) => Math.max(0, Math.ceil((length - context) / stride)))
    this.#part = part
    this.#starts = startsOf(counts)
    this.#context = context
    this.#stride = stride
    this.#window = new Int32Array(context + 1)
    this.count = counts.reduce((sum, count) => sum + count, 0)
  }

  copy(position: number, batch: TextBatch, row: number): void {
    const inputs = this.at(position)
    const start = row * this.#context
    batch.inputs.set(inputs, start)
    batch.targets.set(this.#window.subarray(1), start)
  }

  /** Returns the inputs of a window. The next call reuses the array. */
  at(position: number): Int32Array {
    const i = indexAt(this.#starts, position)
    this.#part.tokens.read(this.#part.segments[i]!.start + (position - this.#starts[i]!) * this.#stride, this.#window)
    return this.#window.subarray(0, this.#context)
  }
}
