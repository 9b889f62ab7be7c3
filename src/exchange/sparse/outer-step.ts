import { blend } from '../../core/vectors/vector.ts'
import { ChangeSample, meanCosine, SKETCH_BYTES } from './change-sample.ts'
import type { Directions } from './directions.ts'
import type { Influence, OuterRate } from './influence.ts'
import type { Block, Range, Span } from './ranges.ts'
import { USUAL_PERIOD } from './schedule.ts'
import type { Notes } from './shared-sum.ts'

/** The weight that the earlier cosines have left after `USUAL_PERIOD` steps. */
const MEMORY = 0.5

interface TensorState extends OuterRate {
  span: Span
  sample: ChangeSample
  /** The moving average of the cosine between this site's changes and the others'. */
  cosine: { sum: number; weight: number }
}

/**
 * Turns a site's change of one range into the step that it asks of the shared model, under `sparse` averaging. Each
 * matrix has its own outer learning rate, a factor on its change that falls as the other sites make the same change.
 * The matrix's leading singular vectors get a lower rate, and vectors such as biases the plain mean.
 */
export class OuterStep {
  readonly tensors: readonly TensorState[]
  readonly #c: { directions: Directions; influence: Influence }
  readonly #matrices: readonly TensorState[]
  readonly #isAdapter: boolean
  #heard: Int8Array[] = []

  constructor(components: { directions: Directions; influence: Influence }, range: Range) {
    this.#c = components
    const rateAt = components.influence.rates()
    const { isAdapter } = range
    this.#isAdapter = isAdapter
    this.tensors = range.tensors.map(span => {
      const measured = { sample: new ChangeSample(span), cosine: { sum: 0, weight: 0 } }
      return { span, ...measured, ...rateAt({ cosine: 1, isAdapter, delivered: 0 }) }
    })
    this.#matrices = range.matrices.map(index => this.tensors[index]!)
  }

  get sketches(): Uint8Array {
    return Uint8Array.from(this.#matrices.flatMap(({ sample }) => [...sample.sketch]))
  }

  /**
   * Sets each matrix's outer learning rate. Call it before each update.
   * @param notes the notes of all sites, this one included
   * @param others the notes of the other sites
   * @param steps the steps that this site's change took
   */
  prepare(notes: readonly Notes[], others: readonly Notes[], steps: number): void {
    const memory = MEMORY ** (steps / USUAL_PERIOD)
    const rateAt = this.#c.influence.rates()
    this.#heard = notes.map(({ directions }) => directions).filter(({ length }) => length > 0)
    for (const [i, matrix] of this.#matrices.entries()) {
      const theirs = others.map(({ sketches }) => sketches.subarray(i * SKETCH_BYTES, (i + 1) * SKETCH_BYTES))
      const cosine = meanCosine(matrix.sample.sketch, theirs)
      const { sum, weight } = matrix.cosine
      if (cosine !== undefined) matrix.cosine = { sum: memory * sum + cosine, weight: memory * weight + 1 }
      if (matrix.cosine.weight === 0) continue
      const known = { isAdapter: this.#isAdapter, delivered: matrix.sample.delivered ?? 0 }
      Object.assign(matrix, rateAt({ cosine: matrix.cosine.sum / matrix.cosine.weight, ...known }))
    }
  }

  /** Returns the `OuterRate.discount` of the tensor in which this span begins. */
  discountAt({ start }: Span): number {
    return this.tensors.find(({ span }) => start < span.end)!.discount
  }

  /**
   * Multiplies a block's change by its outer learning rates, in place. Call it after `prepare`.
   * @param proposed receives this site's next `Update.directions`
   */
  lengthen(block: Block, change: Float32Array, proposed?: Int8Array): void {
    const { directions, influence } = this.#c
    const { sample, rate, leading } = this.tensors[block.tensor]!
    const putBack = influence.isAutomatic && directions.takeOut(block, change, this.#heard, proposed)
    if (putBack) {
      sample.onCompared(block.start, change)
      putBack(leading, rate)
    }
    sample.onChange(block.start, change)
  }

  /**
   * Takes the outer learning rate out of the unsent change, for the final flush. No step corrects an overshoot after
   * that, and on a slow link the flush holds the change of many steps.
   */
  shorten(block: Block, unsent: Float32Array): void {
    blend(unsent, 1 / this.tensors[block.tensor]!.rate, unsent, 0)
  }

  /** Samples the unsent change of every tensor: see `ChangeSample.onUnsent`. */
  onUnsent(unsent: Float32Array | Uint16Array, credit: number): void {
    for (const { sample } of this.tensors) sample.onUnsent(unsent, credit)
  }
}

/** Returns the mean of a measure over the changed tensors, weighted by their lengths; undefined if none has changed. */
export function meanOver(
  tensors: readonly TensorState[],
  measure: (tensor: TensorState) => number,
): number | undefined {
  let [sum, length] = [0, 0]
  for (const tensor of tensors.filter(({ sample }) => sample.hasChanged)) {
    const { span } = tensor
    sum += (span.end - span.start) * measure(tensor)
    length += span.end - span.start
  }
  return length > 0 ? sum / length : undefined
}
