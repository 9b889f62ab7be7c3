import { type ModelMemory, tensorOf } from '../models/model-memory.ts'
import type { SoftPrompt } from '../models/soft-prompt.ts'
import type { Network } from './network.ts'

/** Looks up the vectors of tokens, so that the table is neither copied into the runtime nor rounded to blocks. */
export class Embedding {
  readonly #width: number
  readonly #scale: number
  readonly #tokens: Float32Array | Float16Array
  readonly #positions: Float32Array | undefined

  /** @param isLive reads the parameters where they are; otherwise keeps a copy of half the size */
  constructor({ width, embeddings: { tokens, positions, scale = 1 } }: Network, memory: ModelMemory, isLive: boolean) {
    const table = tensorOf(memory, tokens)
    const learned = positions === undefined ? undefined : tensorOf(memory, positions)
    this.#width = width
    this.#scale = scale
    this.#tokens = isLive ? table : new Float16Array(table)
    this.#positions = isLive ? learned : learned?.slice()
  }

  /** Writes the vector of a token at a position. A soft prompt takes the place of the first tokens. */
  write(token: number, position: number, into: Float32Array, prompt?: SoftPrompt): void {
    const width = this.#width
    const [table, row] = prompt && position < prompt.virtualTokens ? [prompt.values, position] : [this.#tokens, token]
    into.set(table.subarray(row * width, (row + 1) * width))
    if (this.#scale !== 1) for (let i = 0; i < width; i++) into[i]! *= this.#scale
    if (!this.#positions) return
    for (let i = 0; i < width; i++) into[i]! += this.#positions[position * width + i]!
  }
}
