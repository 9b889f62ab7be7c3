import { type Node, owner, sizeOf, uniformValue, type Value } from '../../graph.ts'
import { LANES, type Loop, type LoopMemory, VALUE_BYTES } from './block.ts'
import { operators } from './operators.ts'
import { type Extent, isSum, type Operand, type Operation, type RowOperations } from './row-operations.ts'
import { rowText } from './row-text.ts'

/** Operations that can be computed one row of a matrix at a time, while that row is in the cache. */
export class RowLoop implements Loop, RowOperations {
  readonly rows: number
  readonly width: number
  readonly nodes: Node[] = []
  readonly operations: Operation[] = []
  readonly inPlace = false
  readonly relativeCost = 1
  readonly #extents = new Map<Value, Extent>()

  private constructor(rows: number, width: number) {
    this.rows = rows
    this.width = width
  }

  /** A loop with this node, over the last axis of its values; undefined if no loop can compute it. */
  static of(node: Node): RowLoop | undefined {
    const { shape } = (isSum(node) ? node.inputs : node.outputs)[0]!
    const width = shape.at(-1) ?? 1
    const rows = sizeOf(shape.slice(0, -1))
    if (rows < 2 || width === 0 || width % LANES !== 0) return undefined
    const loop = new RowLoop(rows, width)
    return loop.add(node) ? loop : undefined
  }

  add(node: Node): boolean {
    if ([...node.inputs, ...node.outputs].some(({ dtype }) => dtype !== 'float32')) return false
    const operation = isSum(node) ? this.#sum(node) : this.#elementwise(node)
    if (!operation?.operands.every(operand => this.#isReady(operand))) return false
    this.nodes.push(node)
    this.operations.push(operation)
    this.#extents.set(operation.result.value, operation.result.extent)
    return true
  }

  /** The scratch memory has a row for each result, which a later sweep may need. */
  get scratchBytes(): number {
    return this.operations.length * this.width * VALUE_BYTES
  }

  text(memory: LoopMemory): string[] {
    return rowText(this, memory)
  }

  /**
   * Whether an operand is known in the current row. Sums of columns are not. Nor is a value of rows that a reshape has turned into one of
   * columns, in a square matrix.
   */
  #isReady({ value, extent }: Operand): boolean {
    const computed = this.#extents.get(value)
    return computed === undefined || (computed === extent && extent !== 'column')
  }

  #elementwise({ op, inputs, outputs }: Node): Operation | undefined {
    if (!Object.hasOwn(operators, op)) return undefined
    const value = outputs[0]!
    const extent = this.#isMatrix(value) ? 'element' : sizeOf(value.shape) === this.rows ? 'row' : undefined
    const operands = inputs.map(input => ({ value: owner(input), extent: this.#extentOf(input, value) }))
    if (!extent || !operands.every((operand): operand is Operand => operand.extent !== undefined)) return undefined
    return { op, operands, result: { value, extent } }
  }

  /** Returns the extent of an operand that is broadcast to the shape of `result`. */
  #extentOf(operand: Value, result: Value): Extent | undefined {
    const [size, last] = [sizeOf(operand.shape), operand.shape.at(-1)]
    if (size === 1 || uniformValue(owner(operand)) !== undefined) return 'whole'
    if (!this.#isMatrix(result)) return size === this.rows ? 'row' : undefined
    if (this.#isMatrix(operand)) return 'element'
    if (last === 1) return size === this.rows ? 'row' : undefined
    return size === this.width ? 'column' : undefined
  }

  #sum({ op, inputs, outputs, attributes }: Node): Operation | undefined {
    const [input, axes] = [inputs[0]!, attributes.axes as readonly number[]]
    if (!this.#isMatrix(input)) return undefined
    const last = input.shape.length - 1
    const ofRows = axes.length === 1 && axes[0] === last
    const ofColumns = op === 'ReduceSum' && axes.length === last && !axes.includes(last)
    if (!ofRows && !ofColumns) return undefined
    const result: Operand = { value: outputs[0]!, extent: ofRows ? 'row' : 'column' }
    return { op, operands: [{ value: owner(input), extent: 'element' }], result }
  }

  #isMatrix({ shape }: Value): boolean {
    return shape.at(-1) === this.width && sizeOf(shape) === this.rows * this.width
  }
}
