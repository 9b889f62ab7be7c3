import type { Fields } from '../read-fields.ts'
import type { RowOrder } from './row-order.ts'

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

/** Reads the sizes of a model. @param has whether the file has a tensor @throws MurmurError `CHECKPOINT_INVALID` */
export type ReadStoredModel = (sizes: Fields, has: (tensor: string) => boolean) => StoredModel

/** Translates names by a table in which `#` stands for the number of a block. */
export function translated(names: Readonly<Record<string, string>>): StoredModel['nameOf'] {
  return parameter => {
    const [, block = ''] = /\.(\d+)\./.exec(parameter) ?? []
    const found = names[parameter.replace(`.${block}.`, '.#.')]
    return found?.replace('#', block) ?? parameter
  }
}
