import type { TensorSlot } from '../../core/model/layout.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { ParameterHost } from '../../core/vectors/parameters.ts'
import { type MeanInit, Scale, type Summand, scaledMean } from '../sums/scaled-mean.ts'
import { padded } from './matrix.ts'
import { MOST_RANK, matrixOf, planSums, type RankSetting, type SumPlan, usefulRank } from './ranks.ts'
import { SummedMatrix } from './summed-matrix.ts'

/** The number of values after which the event loop gets a turn. */
const VALUES_PER_TURN = 2 ** 21

/** The ranks stay until the link's bytes for a step have changed by this share. */
const NOTICEABLE = 0.1

export type Tensor = Pick<TensorSlot, 'offset' | 'length' | 'shape' | 'statistic' | 'frozen'>

export const valuesOf = (vector: Float32Array, { offset, length }: Tensor): Float32Array =>
  vector.subarray(offset, offset + length)

type Budget = Omit<Parameters<typeof planSums>[1], 'rank'>

/**
 * Computes the mean of the sites' gradients with PowerSGD, in at most two sums. The compression is linear, so masks
 * cancel in it.
 */
export class PowerSgd {
  readonly #clock: Pick<Clock, 'turn'>
  readonly #rank: RankSetting
  readonly #tensors: readonly Tensor[]
  readonly #frozen: readonly Tensor[]
  readonly #matrices: readonly SummedMatrix[]
  /** The tensors of batch statistics. A step applies their changes unscaled, so they get 32 bits and no residual. */
  readonly #statistics: { tensor: Tensor; scale: Scale }[]
  readonly #scratch: Float32Array
  #planned: { budget: Budget; plan: SumPlan } | undefined

  constructor(
    { clock, parameters }: { clock: Pick<Clock, 'turn'>; parameters: Pick<ParameterHost, 'allocate'> },
    tensors: readonly Tensor[],
    rank: RankSetting,
  ) {
    this.#clock = clock
    this.#rank = rank
    this.#tensors = tensors.filter(({ statistic, frozen }) => !statistic && !frozen)
    this.#frozen = tensors.filter(({ frozen }) => frozen)
    this.#statistics = tensors.filter(({ statistic }) => statistic).map(tensor => ({ tensor, scale: new Scale() }))
    const allowed = typeof rank === 'number' ? rank : { auto: MOST_RANK, dense: 0 }[rank]
    const shapes = this.#tensors.map(matrixOf).map(shape => ({ ...shape, most: Math.min(allowed, usefulRank(shape)) }))
    // All matrices share one vector, since the host hands out whole pages.
    const memory = parameters.allocate(shapes.reduce((sum, shape) => sum + SummedMatrix.lengthOf(shape, shape.most), 0))
    let end = 0
    const allocate = (length: number): Float32Array => {
      end += length
      return memory.subarray(end - length, end)
    }
    this.#matrices = shapes.map(shape => new SummedMatrix(shape, shape.most, allocate))
    this.#scratch = parameters.allocate(
      shapes.reduce((longest, { rows, columns, most }) => Math.max(longest, padded(most || 1) * (rows + columns)), 0),
    )
  }

  /** Forgets what followed from earlier sums. All sites do so when one lacks it, which costs less than sending it. */
  reset(): void {
    this.#planned = undefined
    for (const matrix of this.#matrices) matrix.reset()
    for (const statistic of this.#statistics) statistic.scale = new Scale()
  }

  /** Clears the residuals. Call it after a failed sum, since they hold its gradient. */
  dropResiduals(): void {
    for (const matrix of this.#matrices) matrix.dropResidual()
  }

  /** Replaces `gradient` with the sites' mean, or leaves it as it is if a sum fails. */
  async mean(gradient: Float32Array, budget: Budget, init: MeanInit): Promise<void> {
    const { bits, ranks } = this.#plan(budget)
    const begun = await this.#map((matrix, i) =>
      matrix.begin(valuesOf(gradient, this.#tensors[i]!), ranks[i]!, bits, this.#scratch),
    )
    const lefts = begun.filter(summand => summand !== undefined)
    if (lefts.length > 0) await scaledMean(lefts, init)
    const statistics = this.#statistics.map(({ tensor, scale }): Summand => {
      const values = valuesOf(gradient, tensor)
      return { values, mean: values, scale, bits: 32 }
    })
    await scaledMean([...(await this.#map(matrix => matrix.project(bits))), ...statistics], init)
    await this.#map(matrix => matrix.finish())
    for (const tensor of this.#frozen) valuesOf(gradient, tensor).fill(0)
  }

  #plan(budget: Budget): SumPlan {
    const { bytes = 0, lightest } = this.#planned?.budget ?? {}
    if (lightest !== budget.lightest || Math.abs(bytes - budget.bytes) > NOTICEABLE * bytes)
      this.#planned = { budget, plan: planSums(this.#tensors.map(matrixOf), { ...budget, rank: this.#rank }) }
    return this.#planned!.plan
  }

  async #map<T>(visit: (matrix: SummedMatrix, index: number) => T): Promise<T[]> {
    const results: T[] = []
    let values = 0
    for (const [i, matrix] of this.#matrices.entries()) {
      results.push(visit(matrix, i))
      values += this.#tensors[i]!.length
      if (values < VALUES_PER_TURN) continue
      values = 0
      await this.#clock.turn()
    }
    return results
  }
}
