import { type BlockFormat, blockFormats } from './block-formats.ts'
import type { RowOrder } from './row-order.ts'

/** Where and how a file holds a tensor, as plain data that can be sent to a thread. */
export interface StoredTensor {
  path: string
  /** Of its first byte. */
  offset: number
  /** Name of a `BlockFormat`. */
  format: string
  /** As in the file. */
  shape: readonly number[]
  order: RowOrder
}

const formats = new Map(Object.values(blockFormats).map(format => [format.name, format]))

export const formatOf = ({ format }: StoredTensor): BlockFormat => formats.get(format)!

/** Bytes that so many of its values take in the file. */
export function storedBytes(tensor: StoredTensor, count: number): number {
  const { values, bytes } = formatOf(tensor)
  return (count / values) * bytes
}
