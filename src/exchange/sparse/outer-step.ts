import { blend } from '../../core/vector.ts'
import { ChangeSample, meanCosine, SKETCH_BYTES } from './change-sample.ts'
import type { Directions } from './directions.ts'
import type { Influence, OuterRate } from './influence.ts'
import type { Block, Range, Span } from './ranges.ts'
import { USUAL_PERIOD } from './schedule.ts'
import type { Notes } from './shared-sum.ts'

/** The share that is left after `USUAL_PERIOD` steps, of the earlier cosines' weight and of the largest change. */
const MEMORY = { cosine: 0.5, peak: 0.9 }

interface TensorState extends OuterRate {
  span: Span
  sample: ChangeSample
  /** The moving average of the cosine between the sites' changes. */
  cosine: { sum: number; weight: number }
  /**
   * The largest recent change of a usual period. It is absolute, because a matrix that starts at zero, as in LoRA,
   * would otherwise be held back for long.
   */
  peak: number
}

/**
 * Turns a site's change of one range into the step that it asks of the shared model, under `sparse` averaging. Each
 * matrix has its own outer learning rate, a factor on its change that falls to 1 as the sites' changes agree. The
 * matrix's leading singular vectors, and vectors such as biases, get the plain mean or little more.
 */
export class OuterStep {
  readonly tensors: readonly TensorState[]
  readonly #c: { directions: Directions; influence: Influence }
  readonly #matrices: readonly TensorState[]
  #steps = 1
  #heard: Int8Array[] = []

  constructor(components: { directions: Directions; influence: Influence }, range: Range) {
    this.#c = components
    this.tensors = range.tensors.map(span => ({
      span,
      sample: new ChangeSample(span),
      cosine: { sum: 0, weight: 0 },
      peak: 0,
      ...components.influence.rates()({ cosine: 1, relative: 1, delivered: 1 }),
    }))
    this.#matrices = range.matrices.map(index => this.tensors[index]!)
  }

  get sketches(): Uint8Array {
    return Uint8Array.from(this.#matrices.flatMap(({ sample }) => [...sample.sketch]))
  }

  /**
   * Sets each matrix's outer learning rate. Call it before each update.
   * @param notes the notes of all sites, this one included
   * @param steps the steps that this site's change took
   */
  prepare(own: Float32Array, notes: readonly Notes[], steps: number, isStarved: boolean): void {
    const memory = MEMORY.cosine ** (steps / USUAL_PERIOD)
    const rateAt = this.#c.influence.rates()
    this.#heard = notes.map(({ directions }) => directions).filter(({ length }) => length > 0)
    for (const [i, matrix] of this.#matrices.entries()) {
      const cosine = meanCosine(
        notes.map(({ sketches }) => sketches.subarray(i * SKETCH_BYTES, (i + 1) * SKETCH_BYTES)),
      )
      const { sum, weight } = matrix.cosine
      if (cosine !== undefined) matrix.cosine = { sum: memory * sum + cosine, weight: memory * weight + 1 }
      const { change, tensor } = matrix.sample.norms(own)
      const latest = (change * USUAL_PERIOD) / this.#steps
      matrix.peak = Math.max(latest, matrix.peak * MEMORY.peak ** (steps / USUAL_PERIOD))
      const relative = matrix.peak / tensor
      // Until it has a change of its own, a site cannot tell how large that is.
      if (matrix.cosine.weight === 0 || !(relative > 0)) continue
      const delivered = (isStarved && matrix.sample.delivered) || 1
      Object.assign(matrix, rateAt({ cosine: matrix.cosine.sum / matrix.cosine.weight, relative, delivered }))
    }
    this.#steps = steps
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
   * Brings what is unsent down to the rate of the leading directions, for the final flush, after which no step corrects
   * an overshoot. Those directions shrink further, since training has made up for what was missing there.
   */
  shorten(block: Block, unsent: Float32Array): void {
    const { rate, leading } = this.tensors[block.tensor]!
    if (rate === leading) return
    blend(unsent, leading / rate, unsent, 0)
    this.#c.directions.takeOut(block, unsent, this.#heard)?.(leading / rate)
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
