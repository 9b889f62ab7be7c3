import prettyBytes from 'pretty-bytes'
import { MurmurError } from '../../core/errors.ts'
import type { SharedPrefix } from '../../core/model/lent-blocks.ts'
import { sharedFloats } from '../../core/vectors/parameters.ts'
import { sizeOf } from '../engine/graph.ts'
import type { Network } from './network.ts'

type Kind = 'keys' | 'values'

/**
 * The KV cache of all blocks for some sequences. The operating system provides the memory only when it is first
 * written.
 */
export class KeyValueMemory {
  readonly #parts: readonly { kind: Kind; block: number; shape: readonly number[]; memory: Float32Array }[]

  /**
   * @param capacity the number of tokens for which each sequence has room
   * @throws MurmurError `USAGE` if the system does not provide that much memory
   */
  constructor({ blocks, headSize }: Network, sequences: number, capacity: number) {
    // This is one allocation, because the C library may take several smaller ones from memory that it has to clear,
    // which would occupy them at once.
    const heads = blocks.reduce((sum, { keyValueHeads }) => sum + keyValueHeads, 0)
    const all = memoryFor(2 * sequences * heads * capacity * headSize)
    let end = 0
    this.#parts = blocks.flatMap(({ keyValueHeads }, block) =>
      (['keys', 'values'] as const).map(kind => {
        const shape = [keyValueHeads, capacity, headSize]
        const begin = end
        end += sequences * sizeOf(shape)
        return { kind, block, shape, memory: all.subarray(begin, end) }
      }),
    )
  }

  copy({ from, to, start, end }: SharedPrefix): void {
    for (const { shape, memory } of this.#parts) {
      const [perSequence, perHead, perToken] = [sizeOf(shape), sizeOf(shape.slice(1)), shape[2]!]
      for (let at = start * perToken; at < perSequence; at += perHead) {
        const source = from * perSequence + at
        memory.copyWithin(to * perSequence + at, source, source + (end - start) * perToken)
      }
    }
  }

  /** Returns views of the keys and values of `count` adjacent sequences from `first` on. */
  of(first: number, count: number): { kind: Kind; block: number; values: Float32Array; shape: number[] }[] {
    return this.#parts.map(({ kind, block, shape, memory }) => {
      const values = memory.subarray(first * sizeOf(shape), (first + count) * sizeOf(shape))
      return { kind, block, values, shape: [count, ...shape] }
    })
  }
}

function memoryFor(length: number): Float32Array {
  try {
    return sharedFloats(length)
  } catch (cause) {
    const needed = prettyBytes(length * Float32Array.BYTES_PER_ELEMENT)
    const message = `The KV cache may need ${needed} of memory, more than this machine provides: lower --context or --parallel`
    throw new MurmurError({ code: 'USAGE', message, cause })
  }
}
