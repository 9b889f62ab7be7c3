import { type BlockFormat, blockFormats } from './block-formats.ts'
import type { RowOrder } from './row-order.ts'

/** Where and how a file holds a tensor, as plain data that can be sent to a thread. */
export interface StoredTensor {
  path: string
  /** The position of the tensor's first byte in the file. */
  offset: number
  /** Name of a `BlockFormat`. */
  format: string
  /** The tensor's shape in the file. */
  shape: readonly number[]
  order: RowOrder
}

const formats = new Map(Object.values(blockFormats).map(format => [format.name, format]))

export const formatOf = ({ format }: StoredTensor): BlockFormat => formats.get(format)!

/** Returns the bytes that `count` of a tensor's values take in the file. */
export function storedBytes(tensor: StoredTensor, count: number): number {
  const { values, bytes } = formatOf(tensor)
  return (count / values) * bytes
}
