import type { TrainerSpan } from '../../core/vectors/parameters.ts'

type Visit = (own: number, values: Float32Array) => void | Promise<void>

/**
 * The most values that are gathered for one call of the trainer. A call for each small tensor would wait for the loop's
 * interpreter each time.
 */
const GATHERED = 2 ** 20
const LARGEST_FLOAT = 3.4e38

/** Spans that follow each other in the trainer's vector. */
interface Batch {
  own: number
  length: number
  spans: TrainerSpan[]
}

/** Moves ranges of the run's vector to and from a trainer's, which may have another order, and has neither padding nor scales. */
export class SpanMap {
  readonly #spans: readonly TrainerSpan[]

  constructor(spans: readonly TrainerSpan[]) {
    this.#spans = spans
  }

  /** Fills `into`, a range of the run's vector, with what `read` gets from the trainer. */
  async read(start: number, into: Float32Array, read: Visit): Promise<void> {
    let filled = 0
    for (const batch of this.#batches(start, into.length)) {
      const direct = inPlace(batch, into)
      const values = direct ?? new Float32Array(batch.length)
      await read(batch.own, values)
      for (const { offset, own, length, scale } of batch.spans) {
        into.fill(0, filled, offset)
        filled = offset + length
        const part = values.subarray(own - batch.own, own - batch.own + length)
        if (!direct) into.set(scale ? part.map(value => value * scale) : part, offset)
      }
    }
    into.fill(0, filled)
  }

  /** Hands `from`, a range of the run's vector or a delta of it, to the trainer. */
  async write(start: number, from: Float32Array, write: Visit): Promise<void> {
    for (const batch of this.#batches(start, from.length))
      await write(batch.own, inPlace(batch, from) ?? gathered(batch, from))
  }

  /**
   * Returns the batches that cover a range. Their spans are cut to the range, and their offsets count from its start.
   */
  #batches(start: number, count: number): Batch[] {
    const batches: Batch[] = []
    for (const whole of this.#spans) {
      const first = Math.max(start, whole.offset)
      const length = Math.min(start + count, whole.offset + whole.length) - first
      if (length <= 0) continue
      const span = { ...whole, offset: first - start, own: whole.own + first - whole.offset, length }
      const last = batches.at(-1)
      if (last && last.own + last.length === span.own && last.length + length <= GATHERED) {
        last.spans.push(span)
        last.length += length
      } else batches.push({ own: span.own, length, spans: [span] })
    }
    return batches
  }
}

function inPlace({ spans }: Batch, values: Float32Array): Float32Array | undefined {
  const { offset, length, scale } = spans[0]!
  return spans.length === 1 && !scale ? values.subarray(offset, offset + length) : undefined
}

function gathered(batch: Batch, from: Float32Array): Float32Array {
  const values = new Float32Array(batch.length)
  for (const { offset, own, length, scale } of batch.spans) {
    const part = from.subarray(offset, offset + length)
    // A Byzantine partner's finite value must not become infinite.
    const unscaled = scale ? part.map(value => Math.max(-LARGEST_FLOAT, Math.min(LARGEST_FLOAT, value / scale))) : part
    values.set(unscaled, own - batch.own)
  }
  return values
}
