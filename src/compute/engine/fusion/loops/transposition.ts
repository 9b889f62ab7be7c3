import { type Node, owner, sizeOf, swapsLastAxes, uniformValue } from '../../graph.ts'
import { Block, LANES, Locals, type Loop, type LoopMemory, type Term, VALUE_BYTES } from './block.ts'
import { repeated } from './strided.ts'

/** Values in a cache line. */
const LINE = 16

/** Swaps the last two axes, and writes a whole cache line at a time. onnxruntime takes about twice as long. */
export class Transposition implements Loop {
  readonly nodes: readonly [Node]
  readonly scratchBytes = 0
  readonly inPlace = false
  readonly relativeCost = 0.5

  private constructor(node: Node) {
    this.nodes = [node]
  }

  static of(node: Node): Transposition | undefined {
    if (!swapsLastAxes(node)) return undefined
    const input = node.inputs[0]!
    const fits =
      uniformValue(owner(input)) === undefined &&
      sizeOf(input.shape) > 0 &&
      input.shape.at(-2)! % LINE === 0 &&
      input.shape.at(-1)! % LANES === 0
    return fits ? new Transposition(node) : undefined
  }

  add(): boolean {
    return false
  }

  text({ addresses }: LoopMemory): string[] {
    const [input, result] = [this.nodes[0].inputs[0]!, this.nodes[0].outputs[0]!]
    const [rows, columns] = input.shape.slice(-2) as [number, number]
    const locals = new Locals()
    const strip = new Block(locals)
    for (let row = 0; row < LINE; row += LANES) {
      const square = Array.from({ length: LANES }, (_, i) =>
        strip.define(() => `(v128.load offset=${(row + i) * columns * VALUE_BYTES} (local.get $from))`),
      )
      for (const [i, turned] of interleaved(strip, interleaved(strip, square)).entries()) {
        strip.write(() => `(v128.store offset=${(i * rows + row) * VALUE_BYTES} (local.get $to) ${turned(0)})`)
      }
    }
    const matrix = rows * columns
    const from = { name: '$from', address: addresses.get(owner(input))!, strides: [matrix, LINE * columns, LANES] }
    const to = { name: '$to', address: addresses.get(result)!, strides: [matrix, LINE, LANES * rows] }
    return [
      '(local $from i32) (local $to i32) (local $axis0 i32) (local $axis1 i32) (local $axis2 i32)',
      ...locals.text(),
      ...repeated([sizeOf(input.shape) / matrix, rows / LINE, columns / LANES], [from, to], strip.statements),
    ]
  }
}

/** Alternates the lanes of the first and third vector, and of the second and fourth. Done twice, it transposes them. */
function interleaved(block: Block, [a, b, c, d]: readonly Term[]): Term[] {
  const [low, high] = [
    [0, 4, 1, 5],
    [2, 6, 3, 7],
  ]
  return [
    block.shuffle(a!, c!, low),
    block.shuffle(a!, c!, high),
    block.shuffle(b!, d!, low),
    block.shuffle(b!, d!, high),
  ]
}
