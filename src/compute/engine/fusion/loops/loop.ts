import type { Node, Value } from '../../graph.ts'

/** Expressions for addresses, in bytes. */
export interface LoopMemory {
  /** The addresses of the values that a loop reads, and of those that it has to write. */
  addresses: ReadonlyMap<Value, string>
  /** The address of the loop's `scratchBytes` of memory. */
  scratch: string
}

/** Consecutive nodes of a graph as one function in WebAssembly. */
export interface Loop {
  readonly nodes: readonly Node[]
  readonly scratchBytes: number
  /** Whether the loop's result begins at the address of its input, which it leaves as it is. */
  readonly inPlace: boolean
  /** The loop's time for an element that it reads or writes, relative to onnxruntime's. */
  readonly relativeCost: number
  /** Appends a node, if it fits. */
  add(node: Node): boolean
  /** The variables and statements of the function, in the text format. */
  text(memory: LoopMemory): string[]
}
