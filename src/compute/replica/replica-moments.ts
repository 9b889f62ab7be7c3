import type { MomentShares, Moments } from '../../core/parameters.ts'
import { blend, sumOfSquares } from '../../core/vector.ts'
import type { OptimizerConfig } from '../optim/registry.ts'
import type { Replica } from './replica.ts'

/** @param own part of a state vector @param shared the same part of `Moments` @param bias own values over bias-corrected ones */
type Visit = (own: Float32Array, shared: Float32Array, bias: number, kind: keyof Moments) => void

/** Translates between a replica's optimizer state and the moments that partners share. Ranges hold whole tensors, as shards do. */
export class ReplicaMoments {
  readonly #replica: Replica
  readonly #optimizer: OptimizerConfig

  constructor(replica: Replica, optimizer: OptimizerConfig) {
    this.#replica = replica
    this.#optimizer = optimizer
  }

  /** @param age updates since the state was zero */
  async read(offset: number, into: Moments, age: number): Promise<boolean> {
    let found = false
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

  async #each(
    { offset, moments, age, writes }: { offset: number; moments: Moments; age: number; writes: boolean },
    visit: Visit,
  ): Promise<void> {
    if (age === 0) return
    const { layout, optimizerState } = this.#replica
    const inside = layout.tensors.filter(
      slot => slot.offset >= offset && slot.offset + slot.length <= offset + moments.first.length,
    )
    const starts = new Map(inside.map(slot => [slot.name, slot.offset - offset]))
    for (const [name, { tensors }] of Object.entries(optimizerState)) {
      const kind = name === 'moment2' ? 'second' : 'first'
      const slots = tensors.filter(slot => starts.has(slot.name))
      if (slots.length === 0) continue
      const begin = slots[0]!.offset
      const length = slots.at(-1)!.offset + slots.at(-1)!.length - begin
      await this.#replica.visitState?.({ name, offset: begin, length, writes }, values => {
        for (const slot of slots) {
          const part = (vector: Float32Array, at: number): Float32Array => vector.subarray(at, at + slot.length)
          visit(
            part(values, slot.offset - begin),
            part(moments[kind], starts.get(slot.name)!),
            this.#bias(kind, age),
            kind,
          )
        }
      })
    }
  }

  #bias(kind: keyof Moments, age: number): number {
    const optimizer = this.#optimizer
    if (optimizer.kind === 'sgd') return (1 - optimizer.momentum ** age) / (1 - optimizer.momentum)
    return 1 - (kind === 'first' ? optimizer.beta1 : optimizer.beta2) ** age
  }
}
