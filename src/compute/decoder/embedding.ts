import { type ModelMemory, tensorOf } from '../models/model-memory.ts'
import type { SoftPrompt } from '../models/soft-prompt.ts'
import type { WeightsFile } from './file-weights.ts'
import type { Network } from './network.ts'

/**
 * Returns `node:fs`, which is not imported because browsers bundle the decoder too. They never have a `WeightsFile`.
 */
const fileSystem = (): typeof import('node:fs') => process.getBuiltinModule('node:fs')

/**
 * Looks up token embeddings outside the graph, so that the table is neither copied into ONNX Runtime nor quantized in
 * blocks.
 */
export class Embedding {
  readonly #width: number
  readonly #scale: number
  /** The token table, or room for one row of it if rows are read from a file. */
  readonly #tokens: Float32Array | Float16Array
  /** The descriptor of the weights file. It stays open, so that the cache on disk may be cleared meanwhile. */
  #file: number | undefined
  readonly #positions: Float32Array | undefined

  /** @param isLive whether to read the parameters in place. Otherwise the token table is copied to float16. */
  constructor(
    { width, embeddings: { tokens, positions, scale = 1 } }: Network,
    memory: ModelMemory,
    isLive: boolean,
    file?: WeightsFile,
  ) {
    const table = file ? new Float32Array(width) : tensorOf(memory, tokens)
    this.#file = file && fileSystem().openSync(`${file.folder}/${file.name}`, 'r')
    const learned = positions === undefined ? undefined : tensorOf(memory, positions)
    this.#width = width
    this.#scale = scale
    this.#tokens = isLive ? table : new Float16Array(table)
    this.#positions = isLive ? learned : learned?.slice()
  }

  /** Writes the vector of a token at a position. A soft prompt takes the place of the first tokens. */
  write(token: number, position: number, into: Float32Array, prompt?: SoftPrompt): void {
    const width = this.#width
    const isVirtual = prompt && position < prompt.virtualTokens
    into.set(isVirtual ? prompt.values.subarray(position * width, (position + 1) * width) : this.#rowOf(token))
    if (this.#scale !== 1) for (let i = 0; i < width; i++) into[i]! *= this.#scale
    if (!this.#positions) return
    for (let i = 0; i < width; i++) into[i]! += this.#positions[position * width + i]!
  }

  close(): void {
    if (this.#file !== undefined) fileSystem().closeSync(this.#file)
    this.#file = undefined
  }

  #rowOf(token: number): ArrayLike<number> {
    const table = this.#tokens
    if (this.#file === undefined) return table.subarray(token * this.#width, (token + 1) * this.#width)
    fileSystem().readSync(this.#file, new Uint8Array(table.buffer), { position: token * table.byteLength })
    return table
  }
}
