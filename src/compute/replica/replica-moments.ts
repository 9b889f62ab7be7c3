import { simdFor } from '../../core/vectors/arena.ts'
import type { MomentShares, Moments } from '../../core/vectors/parameters.ts'
import { blend, sumOfSquares } from '../../core/vectors/vector.ts'
import type { OptimizerConfig } from '../optim/registry.ts'
import type { Replica } from './replica.ts'

/**
 * @param own a range of one of the optimizer's state vectors
 * @param shared the same range of `Moments`
 * @param bias the ratio of the optimizer's own values to bias-corrected ones
 */
type Visit = (own: Float32Array, shared: Float32Array, bias: number, kind: keyof Moments) => void

/**
 * The floor under the second moment in `ParameterHost.addMoments`: `kept` of itself, and `cover` of the square of the
 * first moment's delta.
 */
export const MOMENT_FLOOR = { kept: 1 / 4, cover: 1 / 8 }

/**
 * Translates between a replica's optimizer state and the bias-corrected moments that peers average with their partners.
 */
export class ReplicaMoments {
  readonly #replica: Replica
  readonly #optimizer: OptimizerConfig

  constructor(replica: Replica, optimizer: OptimizerConfig) {
    this.#replica = replica
    this.#optimizer = optimizer
  }

  /**
   * Copies the bias-corrected moments of the parameters from `offset`, and returns whether there are any. A tensor
   * without a second moment gets the mean square of its first.
   * @param age the number of updates since the state was zero
   */
  async read(offset: number, into: Moments, age: number): Promise<boolean> {
    let found = false
    into.second.fill(0)
    await this.#each({ offset, moments: into, age, writes: false }, (own, shared, bias, kind) => {
      found = true
      shared.set(own)
      blend(shared, 1 / bias, shared, 0)
      if (kind === 'second') return
      const start = (shared.byteOffset - into.first.byteOffset) / 4
      into.second.fill(sumOfSquares(shared) / shared.length, start, start + shared.length)
    })
    return found
  }

  async mix(offset: number, partner: Moments, shares: MomentShares, age: number): Promise<void> {
    await this.#each({ offset, moments: partner, age, writes: true }, (own, shared, bias, kind) =>
      blend(own, 1 - shares[kind], shared, shares[kind] * bias),
    )
  }

  async add(offset: number, delta: Moments, age: number): Promise<void> {
    await this.#each({ offset, moments: delta, age, writes: true }, (own, shared, bias, kind) => {
      if (kind === 'first') return blend(own, 1, shared, bias)
      const start = (shared.byteOffset - delta.second.byteOffset) / 4
      addSecondMoment(own, delta.first.subarray(start), shared, Math.fround(bias))
    })
  }

  async #each(
    { offset, moments, age, writes }: { offset: number; moments: Moments; age: number; writes: boolean },
    visit: Visit,
  ): Promise<void> {
    if (age === 0) return
    const { layout, optimizerState } = this.#replica
    const starts = new Map(layout.tensors.map(slot => [slot.name, slot.offset - offset]))
    for (const [name, { tensors }] of Object.entries(optimizerState)) {
      const kind = name === 'moment2' ? 'second' : 'first'
      const spans = tensors.flatMap(slot => {
        const start = starts.get(slot.name)!
        const shared = moments[kind].subarray(Math.max(0, start), Math.max(0, start + slot.length))
        return shared.length > 0 ? { own: slot.offset - Math.min(0, start), shared } : []
      })
      if (spans.length === 0) continue
      const begin = spans[0]!.own
      const length = spans.at(-1)!.own + spans.at(-1)!.shared.length - begin
      await this.#replica.visitState?.({ name, offset: begin, length, writes }, values => {
        for (const { own, shared } of spans)
          visit(values.subarray(own - begin, own - begin + shared.length), shared, this.bias(kind, age), kind)
      })
    }
  }

  /** Returns the ratio of the optimizer's own values to bias-corrected ones. */
  bias(kind: keyof Moments, age: number): number {
    const optimizer = this.#optimizer
    if (optimizer.kind === 'sgd') return (1 - optimizer.momentum ** age) / (1 - optimizer.momentum)
    return 1 - (kind === 'first' ? optimizer.beta1 : optimizer.beta2) ** age
  }
}

function addSecondMoment(own: Float32Array, first: Float32Array, second: Float32Array, bias: number): void {
  const [{ fround }, cover] = [Math, MOMENT_FLOOR.cover * bias]
  const simd = simdFor(own.length, own, first, second)
  const done = simd ? own.length & ~3 : 0
  simd?.loops.addSecondMoment(own.byteOffset, first.byteOffset, second.byteOffset, done, bias, MOMENT_FLOOR.kept, cover)
  for (let i = done; i < own.length; i++)
    own[i] = Math.max(
      MOMENT_FLOOR.kept * own[i]!,
      fround(cover * first[i]!) * first[i]!,
      own[i]! + fround(bias * second[i]!),
    )
}
