import { type Network, weightBytes } from '../../compute/decoder/network.ts'
import type { WeightFormat } from '../../compute/decoder/weight-format.ts'
import type { BlockRange } from '../../core/lent-blocks.ts'

/** Of onnxruntime and its thread. */
const RUNTIME = 80_000_000

/** Parameters of the blocks that are read together. Smaller parts need less memory, and each takes a little time for every token. */
export const PART = 24_000_000

/** Bytes of a parameter on its way into the runtime: four copies of one byte, its float, and that of the part before, which is not free yet. */
const IN_TRANSIT = 12

/** Of the model that a peer computes. */
export interface OwnPart {
  blocks: Network['blocks']
  /** Whether it has the embedding and the head. */
  hasEnds: boolean
}

/** Bytes that a peer needs to read a part of a model and to write with it; conversations take more as they grow. */
export function neededMemory(network: Network, weights: WeightFormat, { blocks, hasEnds }: OwnPart): number {
  const { width, vocabulary } = network
  const ends = { ...network, blocks: [] }
  const held = weightBytes({ ...network, blocks }, weights) - (hasEnds ? 0 : weightBytes(ends, weights))
  const embedding = hasEnds ? Float16Array.BYTES_PER_ELEMENT * width * vocabulary : 0
  const largest = Math.max(Math.min(PART, parametersOf(blocks)), parametersOf(blocks.slice(0, 1)))
  return RUNTIME + held + embedding + IN_TRANSIT * Math.max(largest, hasEnds ? width * vocabulary : 0)
}

/** The same for a whole model from `convertedWeights`. The runtime keeps a second float beside the scale of each block of 32 weights. */
export const convertedMemory = (network: Network, weights: WeightFormat): number =>
  RUNTIME + weightBytes(network, weights) + weightBytes(network, 'float32') / 32

/** Of their matrices. */
export function parametersOf(blocks: Network['blocks']): number {
  const matrices = blocks.flatMap(({ attention, feedForward }) => [...attention, ...feedForward])
  return matrices.reduce((sum, { inputs, outputs }) => sum + inputs * outputs, 0)
}

/** The blocks of a peer that borrows some. */
export const withoutLent = ({ blocks }: Network, { first, count }: BlockRange): Network['blocks'] =>
  blocks.filter((_, i) => i < first || i >= first + count)
