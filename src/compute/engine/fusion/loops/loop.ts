import type { Node, Value } from '../../graph.ts'

/** Expressions for addresses, in bytes. */
export interface LoopMemory {
  /** Of the values that a loop reads and of those that it has to write. */
  addresses: ReadonlyMap<Value, string>
  /** Of the loop's `scratchBytes`. */
  scratch: string
}

/** Consecutive nodes of a graph as one function in WebAssembly. */
export interface Loop {
  readonly nodes: readonly Node[]
  readonly scratchBytes: number
  /** Whether its result begins at the address of its input, which it leaves as it is. */
  readonly inPlace: boolean
  /** Its time for an element that it reads or writes, if onnxruntime's is 1. */
  readonly relativeCost: number
  /** Appends a node, if it fits. */
  add(node: Node): boolean
  /** The variables and statements of the function, in the text format. */
  text(memory: LoopMemory): string[]
}
