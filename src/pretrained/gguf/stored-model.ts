import type { RowOrder } from '../../compute/weights/row-order.ts'
import type { Fields } from '../read-fields.ts'
import type { StoredValues } from './header-bytes.ts'

/** A model of this project as a GGUF file holds it. */
export interface StoredModel {
  /** The model's settings, not validated yet. */
  settings: Readonly<Record<string, unknown>>
  /** Returns the file's name for a parameter. */
  nameOf(parameter: string): string
  orderOf(parameter: string): RowOrder
  /** The name of a tensor that only repeats another one, and is ignored. */
  repeated?: string
}

/** Tensors that are settings and no parameters: the factors of RoPE's wavelengths. */
export const ROPE_TENSORS = {
  all: 'rope_freqs.weight',
  short: 'rope_factors_short.weight',
  long: 'rope_factors_long.weight',
} as const

/** The values of `ROPE_TENSORS`, by name. */
export type Vectors = Readonly<Record<string, number[]>>

/** How a file holds a model's settings. */
export interface StoredSettings {
  values: StoredValues
  vectors?: Vectors
}

/**
 * Reads a model's settings and tensor names from the sizes in a GGUF header.
 * @param has tells whether the file has a tensor
 * @throws MurmurError `CHECKPOINT_INVALID`
 */
export type ReadStoredModel = (sizes: Fields, has: (tensor: string) => boolean, vectors: Vectors) => StoredModel

type LayerNames = Readonly<Record<string, string>>

/**
 * Returns a function that translates the name of a weight or bias into GGUF's.
 * @param outer the GGUF names of the layers outside the blocks
 * @param blocks what stands before a block's number in murmur's names
 * @param inner the GGUF names of the layers within a block
 */
export function translated(outer: LayerNames, blocks: string, inner: LayerNames): StoredModel['nameOf'] {
  const pattern = new RegExp(`^(?:${blocks}\\.(\\d+)\\.)?(.+)\\.(weight|bias)$`)
  return parameter => {
    const [, block, layer = '', kind] = pattern.exec(parameter) ?? []
    const found = block === undefined ? outer[layer] : inner[layer] && `blk.${block}.${inner[layer]}`
    return found ? `${found}.${kind}` : parameter
  }
}
