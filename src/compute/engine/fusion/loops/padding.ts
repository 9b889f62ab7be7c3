import { bytesOf, isGiven, type Node, owner } from '../../graph.ts'
import { type Loop, type LoopMemory, plus } from './block.ts'

/** Zeros after the last row of a value, such as those of `padProducts`. They need no copy of the value, only room after it. */
export class Padding implements Loop {
  readonly nodes: readonly [Node]
  readonly scratchBytes = 0
  readonly inPlace = true
  readonly relativeCost = 0

  private constructor(node: Node) {
    this.nodes = [node]
  }

  static of(node: Node): Padding | undefined {
    if (node.op !== 'Pad' || node.attributes.value !== 0 || isGiven(owner(node.inputs[0]!))) return undefined
    const [before, [last = 0, ...after]] = [node.attributes.before as number[], node.attributes.after as number[]]
    return last >= 0 && [...before, ...after].every(count => count === 0) ? new Padding(node) : undefined
  }

  add(): boolean {
    return false
  }

  text({ addresses }: LoopMemory): string[] {
    const [input, result] = [this.nodes[0].inputs[0]!, this.nodes[0].outputs[0]!]
    const start = plus(addresses.get(result)!, bytesOf(input))
    return [`(memory.fill ${start} (i32.const 0) (i32.const ${bytesOf(result) - bytesOf(input)}))`]
  }
}
