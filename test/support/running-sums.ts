import type { BlockStep, LentBlocks } from '../../src/core/model/lent-blocks.ts'

/** Stands for the blocks of a model: the state of each token becomes the sum of all up to it, so what is kept of them counts. */
export class RunningSums implements LentBlocks {
  readonly #width: number
  /** By sequence and token. */
  readonly #sums = new Map<string, Float32Array>()

  constructor(width: number) {
    this.#width = width
  }

  async run({ first, lengths, states }: BlockStep): Promise<Float32Array> {
    const width = this.#width
    const added = states.length / lengths.length / width
    const sums = new Float32Array(states.length)
    for (const [i, length] of lengths.entries()) {
      for (let token = length; token < length + added; token++) {
        const at = (i * added + token - length) * width
        const before = this.#sums.get(`${first + i} ${token - 1}`)
        const own = states.slice(at, at + width).map((value, unit) => value + (before?.[unit] ?? 0))
        this.#sums.set(`${first + i} ${token}`, own)
        sums.set(own, at)
      }
    }
    return sums
  }
}
