import type { RowOrder } from '../../compute/weights/row-order.ts'
import type { Fields } from '../read-fields.ts'
import type { StoredValues } from './header-bytes.ts'

/** A model of this project as a GGUF file holds it. */
export interface StoredModel {
  /** Its settings, not validated. */
  settings: Readonly<Record<string, unknown>>
  /** The file's name for a parameter. */
  nameOf(parameter: string): string
  orderOf(parameter: string): RowOrder
  /** A tensor that repeats another one. */
  repeated?: string
}

/** Tensors that are settings and no parameters: the factors of RoPE's wavelengths. */
export const ROPE_TENSORS = {
  all: 'rope_freqs.weight',
  short: 'rope_factors_short.weight',
  long: 'rope_factors_long.weight',
} as const

/** Values of such tensors, by name. */
export type Vectors = Readonly<Record<string, number[]>>

/** How a file holds a model's settings. */
export interface StoredSettings {
  values: StoredValues
  vectors?: Vectors
}

/** Reads the sizes of a model. @param has whether the file has a tensor @throws MurmurError `CHECKPOINT_INVALID` */
export type ReadStoredModel = (sizes: Fields, has: (tensor: string) => boolean, vectors: Vectors) => StoredModel

type LayerNames = Readonly<Record<string, string>>

/** Translates the names of weights and biases by those of their layers. @param blocks what stands before a block's number */
export function translated(outer: LayerNames, blocks: string, inner: LayerNames): StoredModel['nameOf'] {
  const pattern = new RegExp(`^(?:${blocks}\\.(\\d+)\\.)?(.+)\\.(weight|bias)$`)
  return parameter => {
    const [, block, layer = '', kind] = pattern.exec(parameter) ?? []
    const found = block === undefined ? outer[layer] : inner[layer] && `blk.${block}.${inner[layer]}`
    return found ? `${found}.${kind}` : parameter
  }
}
