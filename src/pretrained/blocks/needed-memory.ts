import { type Network, weightBytes } from '../../compute/decoder/network.ts'
import type { WeightFormat } from '../../compute/decoder/weight-format.ts'
import type { BlockRange } from '../../core/model/lent-blocks.ts'

/** The bytes that ONNX Runtime and its thread need. */
const RUNTIME = 80_000_000

/**
 * The number of parameters of the blocks that are read together. Smaller groups need less memory, but each group takes
 * a little time for every token.
 */
export const GROUP_PARAMETERS = 24_000_000

/**
 * The bytes of a parameter on its way into the runtime: four copies of one byte, its float, and the float of the group
 * before, which is not free yet.
 */
const IN_TRANSIT = 12

/** The share of a model that one peer computes. */
export interface OwnShare {
  blocks: Network['blocks']
  /** Whether the peer has the embedding and the head. */
  hasEnds: boolean
}

/** Returns the bytes that a peer needs to load its share of a model and generate with it. The KV cache comes on top. */
export function neededMemory(network: Network, weights: WeightFormat, { blocks, hasEnds }: OwnShare): number {
  const { width, vocabulary } = network
  const ends = { ...network, blocks: [] }
  const held = weightBytes({ ...network, blocks }, weights) - (hasEnds ? 0 : weightBytes(ends, weights))
  const embedding = hasEnds ? Float16Array.BYTES_PER_ELEMENT * width * vocabulary : 0
  const largest = Math.max(Math.min(GROUP_PARAMETERS, parametersOf(blocks)), parametersOf(blocks.slice(0, 1)))
  return RUNTIME + held + embedding + IN_TRANSIT * Math.max(largest, hasEnds ? width * vocabulary : 0)
}

/**
 * Returns the bytes that a whole model from `convertedWeights` needs. The runtime holds a second float beside the scale
 * of each block of 32 weights.
 */
export const convertedMemory = (network: Network, weights: WeightFormat): number =>
  RUNTIME + weightBytes(network, weights) + weightBytes(network, 'float32') / 32

/** Counts the parameters of these blocks' matrices. */
export function parametersOf(blocks: Network['blocks']): number {
  const matrices = blocks.flatMap(({ attention, feedForward }) => [...attention, ...feedForward])
  return matrices.reduce((sum, { inputs, outputs }) => sum + inputs * outputs, 0)
}

/** Returns the blocks that a peer computes itself when it borrows this range. */
export const withoutLent = ({ blocks }: Network, { first, count }: BlockRange): Network['blocks'] =>
  blocks.filter((_, i) => i < first || i >= first + count)
