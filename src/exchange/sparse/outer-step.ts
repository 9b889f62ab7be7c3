import { meanCosine, type SampleSums, SKETCH_BYTES, sketchesLength } from './change-sample.ts'
import type { Influence, OuterRate } from './influence.ts'
import type { Range, Span } from './ranges.ts'
import { USUAL_PERIOD } from './schedule.ts'
import type { Notes } from './shared-sum.ts'

/** The weight that the earlier cosines have left after `USUAL_PERIOD` steps. */
const MEMORY = 0.5

/** The number of steps after which a change counts half in `waitedSteps`. */
const HALF_LIFE = 200

interface TensorState extends OuterRate {
  span: Span
  /** The moving average of the cosine between this site's changes and the others'. */
  cosine: { sum: number; weight: number }
  /**
   * The delivered share of the change: the projection of all that was sent on the whole change, over the latter's norm.
   * Undefined while nothing has changed.
   */
  delivered: number | undefined
  /** The norm of the unsent change over that of the whole change. */
  remainder: number
  /** Decaying sums of the changes' sizes, and of those sizes times the steps for which they were unsent. */
  queue: { entered: number; waited: number }
}

/**
 * Decides how a site's change of one range becomes the step that it asks of the shared model, under `sparse` averaging.
 * Each matrix has its own outer learning rate, a factor on its change that falls as the other sites make the same
 * change. The matrix's leading singular vectors get a lower rate, and vectors such as biases the plain mean.
 */
export class OuterStep {
  readonly tensors: readonly TensorState[]
  /** The `Update.sketches` of this site's latest change. */
  sketches: Uint8Array
  readonly #influence: Influence
  readonly #matrices: readonly TensorState[]
  readonly #isAdapter: boolean

  constructor(influence: Influence, range: Range) {
    this.#influence = influence
    const rateAt = influence.rates()
    const { isAdapter } = range
    this.#isAdapter = isAdapter
    this.tensors = range.tensors.map(span => {
      const delivery = { delivered: undefined, remainder: 0, queue: { entered: 0, waited: 0 } }
      return { span, cosine: { sum: 0, weight: 0 }, ...delivery, ...rateAt({ cosine: 1, isAdapter, delivered: 0 }) }
    })
    this.#matrices = range.matrices.map(index => this.tensors[index]!)
    this.sketches = new Uint8Array(sketchesLength(range))
  }

  /**
   * Sets each matrix's outer learning rate. Call it before each update.
   * @param others the notes of the other sites
   * @param steps the steps that this site's change took
   */
  prepare(others: readonly Notes[], steps: number): void {
    const memory = MEMORY ** (steps / USUAL_PERIOD)
    const rateAt = this.#influence.rates()
    for (const [i, matrix] of this.#matrices.entries()) {
      const sketchOf = ({ sketches }: Pick<Notes, 'sketches'>): Uint8Array =>
        sketches.subarray(i * SKETCH_BYTES, (i + 1) * SKETCH_BYTES)
      const cosine = meanCosine(sketchOf(this), others.map(sketchOf))
      const { sum, weight } = matrix.cosine
      if (cosine !== undefined) matrix.cosine = { sum: memory * sum + cosine, weight: memory * weight + 1 }
      if (matrix.cosine.weight === 0) continue
      const known = { isAdapter: this.#isAdapter, delivered: matrix.delivered ?? 0 }
      Object.assign(matrix, rateAt({ cosine: matrix.cosine.sum / matrix.cosine.weight, ...known }))
    }
  }

  /** Takes in the sums of each tensor's sample: see `OnMeasured`. */
  onMeasured(sums: readonly SampleSums[], steps: number | undefined): void {
    for (const [i, tensor] of this.tensors.entries()) {
      const { changed, sent, owed, owedSize, freshSize } = sums[i]!
      tensor.delivered = changed > 0 ? Math.min(1, Math.max(0, sent / changed)) : undefined
      tensor.remainder = Math.sqrt(owed / (changed || 1))
      if (steps === undefined) continue
      const [memory, { entered, waited }] = [0.5 ** (steps / HALF_LIFE), tensor.queue]
      tensor.queue = {
        entered: memory * entered + freshSize,
        waited: memory * waited + steps * (owedSize + freshSize / 2),
      }
    }
  }
}

/** Returns the mean number of steps for which a tensor's change has lately waited for an update, by Little's law. */
export const waitedSteps = ({ queue }: TensorState): number => queue.waited / (queue.entered || 1)

/** Returns the mean of a measure over the changed tensors, weighted by their lengths; undefined if none has changed. */
export function meanOver(
  tensors: readonly TensorState[],
  measure: (tensor: TensorState) => number,
): number | undefined {
  let [sum, length] = [0, 0]
  for (const tensor of tensors.filter(({ delivered }) => delivered !== undefined)) {
    const { span } = tensor
    sum += (span.end - span.start) * measure(tensor)
    length += span.end - span.start
  }
  return length > 0 ? sum / length : undefined
}
