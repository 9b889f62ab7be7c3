import type { ParameterLayout, Shard } from '../../core/model/layout.ts'
import { isExpert, layoutShards } from '../../core/model/shard-layout.ts'
import type { Arena } from '../../core/vectors/arena.ts'
import { addScaled, blend, copyVector } from '../../core/vectors/vector.ts'
import type { TrainingGraph } from '../engine/engine.ts'

interface ExpertFeedbackComponents {
  layout: ParameterLayout
  parameters: Float32Array
  /** The arena from which the sums of gradients are allocated. */
  arena: Arena
  orthogonalize: TrainingGraph['orthogonalize']
}

/** The settings of a step by feedback, which mean the same as in Muon. */
interface FeedbackStep {
  learningRate: number
  weightDecay: number
}

/**
 * An expert that feedback has moved within the last `steps` steps takes its own steps at `factor` times the learning
 * rate.
 */
const SHARED_RATE = { steps: 50, factor: 0.5 }

/**
 * Lets an expert of a mixture learn from the tokens that pass its read-only copies at other peers. A peer with a copy
 * adds up the gradients, and the peer that trains the expert takes a step against their sum. Only signs travel, and
 * those of a plain sum teach nothing (docs/internals/decisions/measured-defaults.md). So the sum is orthogonalised
 * first, as Muon does with its momentum.
 */
export class ExpertFeedback {
  readonly #c: ExpertFeedbackComponents
  /**
   * The sum of the gradients of each expert that has ever been a copy. None is removed, as an arena frees no memory.
   */
  readonly #sums = new Map<string, Float32Array>()
  /** The value of `#steps` when feedback last moved an expert. */
  readonly #moved = new Map<string, number>()
  #copies: readonly Shard[] = []
  #steps = 0

  constructor(components: ExpertFeedbackComponents) {
    this.#c = components
  }

  /** @param shards the names of the shards that this peer trains from now on. All other experts are copies. */
  train(shards: readonly string[]): void {
    const { layout, arena } = this.#c
    this.#copies = layout.shards.filter(({ name }) => isExpert(name) && !shards.includes(name))
    for (const name of shards) this.#sums.get(name)?.fill(0)
    for (const { name, length } of this.#copies) if (!this.#sums.has(name)) this.#sums.set(name, arena.floats(length))
  }

  /**
   * Adds the copies' gradients to their sums. Call it once in each step.
   * @param gradients the gradients of the whole model
   * @param scale the factor that clips them
   */
  collect(gradients: Float32Array, scale: number): void {
    this.#steps += 1
    for (const { name, offset, length } of this.#copies) {
      addScaled(this.#sums.get(name)!, gradients.subarray(offset, offset + length), scale)
    }
  }

  /** Returns the factor on the optimizer's learning rate for a shard. */
  rateOf(shard: string): number {
    return this.#steps - (this.#moved.get(shard) ?? -Infinity) <= SHARED_RATE.steps ? SHARED_RATE.factor : 1
  }

  /** See `Trainer.takeFeedback`. */
  async take(expert: string, into: Float32Array): Promise<void> {
    const sum = this.#sums.get(expert)
    if (sum) copyVector(into, sum)
    else into.fill(0)
    sum?.fill(0)
    await this.#c.orthogonalize(into, layoutShards(this.#c.layout, [expert]).layout)
  }

  /**
   * Moves the matrices of an expert against the signs of another peer's feedback. The signs are orthogonalised again,
   * so that no sender can make the step longer or put it all into one direction. A copy stays as it is.
   * @param feedback the other peer's feedback, which is overwritten
   */
  async apply(expert: string, feedback: Float32Array, { learningRate, weightDecay }: FeedbackStep): Promise<void> {
    if (this.#copies.some(({ name }) => name === expert)) return
    for (let i = 0; i < feedback.length; i++) feedback[i] = Math.sign(feedback[i]!)
    const { offset, layout } = layoutShards(this.#c.layout, [expert])
    await this.#c.orthogonalize(feedback, layout)
    const values = this.#c.parameters.subarray(offset, offset + layout.length)
    for (const slot of layout.tensors.filter(({ matrices }) => matrices)) {
      const part = (vector: Float32Array) => vector.subarray(slot.offset, slot.offset + slot.length)
      blend(part(values), Math.exp(-learningRate * weightDecay), part(feedback), -learningRate)
    }
    this.#moved.set(expert, this.#steps)
  }
}
