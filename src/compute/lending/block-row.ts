import type { BlockStep, LentBlocks } from '../../core/lent-blocks.ts'

/** Blocks that are computed one after the other, each perhaps elsewhere. */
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
