import type { Matrix, TransformerDescription } from '../models/description.ts'
import { BLOCK } from './weight-blocks.ts'
import type { WeightFormat } from './weight-format.ts'

/** What a decoder computes: a transformer with all of its blocks, some of them or none. */
export type Network = TransformerDescription

function bytesOf({ inputs, outputs, leastBits }: Matrix, weights: WeightFormat): number {
  if (weights === 'float32') return 4 * inputs * outputs
  const bits = leastBits ?? (weights === 'int8' ? 8 : 4)
  return ((bits + 32 / BLOCK) / 8) * inputs * outputs // a block's scale has 32 bits
}

/** Returns the bytes that are read to compute the token after a sequence of `length` tokens: weights and KV cache. */
export const bytesPerToken = (network: Network, weights: WeightFormat, length: number): number =>
  weightBytes(network, weights) + length * keyValueBytes(network)

/** Returns the bytes of all matrices. */
export function weightBytes({ blocks, head }: Network, weights: WeightFormat): number {
  const matrices = [head, ...blocks.flatMap(({ attention, feedForward }) => [...attention, ...feedForward])]
  return matrices.reduce((sum, matrix) => sum + bytesOf(matrix, weights), 0)
}

/** Returns the bytes of KV cache that one token takes. */
export const keyValueBytes = ({ blocks, headSize }: Network): number =>
  blocks.reduce((sum, { keyValueHeads }) => sum + 2 * keyValueHeads * headSize * Float32Array.BYTES_PER_ELEMENT, 0)

const SHORTEST_DEFAULT = 4096

/**
 * Returns the default context. Models declare contexts whose KV cache no laptop holds, so it is halved until it fits,
 * but not below `SHORTEST_DEFAULT`.
 * @param bytes the memory available for each sequence's KV cache
 */
export function defaultContext(network: Network, bytes: number): number {
  let { context } = network
  while (context > SHORTEST_DEFAULT && context * keyValueBytes(network) > bytes)
    context = Math.max(SHORTEST_DEFAULT, context >> 1)
  return context
}
