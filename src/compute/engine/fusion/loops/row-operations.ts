import type { Value } from '../../graph.ts'

/** What a value has one element for, in a matrix: each of its elements, each row, each column, or the whole. */
export type Extent = 'element' | 'row' | 'column' | 'whole'

export interface Operand {
  /** The value that owns the operand's memory. */
  value: Value
  extent: Extent
}

/** An elementwise operation, or a sum: of each row if the result's extent is `row`, of each column if it is `column`. */
export interface Operation {
  op: string
  operands: readonly Operand[]
  result: Operand
}

/** Operations over the rows of a matrix, in their order. */
export interface RowOperations {
  readonly rows: number
  readonly width: number
  readonly operations: readonly Operation[]
}

export const isSum = ({ op }: { op: string }): boolean => op === 'ReduceSum' || op === 'ReduceMean'
