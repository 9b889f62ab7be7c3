import type { BlockStep, LentBlocks } from '../../core/model/lent-blocks.ts'

/** Chains groups of a model's blocks for inference. Each group may be computed here, or by another thread or peer. */
export class BlockRow implements LentBlocks {
  readonly #parts: LentBlocks[] = []

  add(blocks: LentBlocks): void {
    this.#parts.push(blocks)
  }

  get copy(): LentBlocks['copy'] {
    if (!this.#parts.every(blocks => blocks.copy)) return undefined
    return prefix => {
      for (const blocks of this.#parts) blocks.copy!(prefix)
    }
  }

  async run(step: BlockStep): Promise<Float32Array> {
    let { states } = step
    for (const blocks of this.#parts) states = await blocks.run({ ...step, states })
    return states
  }
}
