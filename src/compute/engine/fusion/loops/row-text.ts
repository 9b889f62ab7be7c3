import { uniformValue, type Value } from '../../graph.ts'
import { advanced, Block, LANES, Locals, type LoopMemory, type Term, VALUE_BYTES, VECTOR_BYTES } from './block.ts'
import { operators } from './operators.ts'
import { isSum, type Operand, type Operation, type RowOperations } from './row-operations.ts'

/** Vectors that one iteration computes, if they divide a row. Four gained nothing. */
const COPIES = [2, 1]

/**
 * The code of a `RowLoop`. It sweeps over each row once, and again whenever operations have waited for a sum
 * of that row: layer normalisation takes three sweeps.
 */
export function rowText(loop: RowOperations, memory: LoopMemory): string[] {
  return new RowWriter(loop, memory).text()
}

/** The function's integers are offsets in bytes: `$row` among values of rows, `$column` within a row, and `$element` within a matrix. */
class RowWriter {
  readonly #loop: RowOperations
  readonly #memory: LoopMemory
  readonly #copies: number
  readonly #locals = new Locals()
  readonly #beforeRows = new Block(this.#locals)
  readonly #inRow = new Block(this.#locals)
  /** The values of the current row, each repeated in all lanes. */
  readonly #rowValues = new Map<Value, Term>()
  /** The sweep from which on a result is known. */
  readonly #knownFrom = new Map<Value, number>()

  constructor(loop: RowOperations, memory: LoopMemory) {
    this.#loop = loop
    this.#memory = memory
    this.#copies = COPIES.find(copies => loop.width % (copies * LANES) === 0)!
    for (const operation of loop.operations) {
      this.#knownFrom.set(operation.result.value, this.#sweepOf(operation) + (isRowSum(operation) ? 1 : 0))
    }
  }

  text(): string[] {
    const { operations, rows } = this.#loop
    const isOnceARow = (operation: Operation) => operation.result.extent === 'row' && !isSum(operation)
    for (let sweep = 0; sweep <= Math.max(...this.#knownFrom.values()); sweep++) {
      const due = operations.filter(operation => this.#sweepOf(operation) === sweep)
      for (const { op, operands, result } of due.filter(isOnceARow)) {
        const terms = operands.map(operand => this.#invariant(operand))
        this.#setRowValue(result.value, operators[op]!(this.#inRow, ...terms))
      }
      this.#sweep(due.filter(operation => !isOnceARow(operation)))
    }
    return [
      '(local $row i32) (local $column i32) (local $element i32)',
      ...this.#locals.text(),
      ...this.#beforeRows.statements,
      '(loop $rows',
      ...this.#inRow.statements,
      `(br_if $rows (i32.lt_u ${advanced('$row', VALUE_BYTES)} (i32.const ${rows * VALUE_BYTES}))))`,
    ]
  }

  #sweepOf({ operands }: Operation): number {
    return Math.max(...operands.map(({ value }) => this.#knownFrom.get(value) ?? 0))
  }

  #sweep(operations: readonly Operation[]): void {
    if (operations.length === 0) return
    const { width } = this.#loop
    const body = new Block(this.#locals, this.#copies)
    const computed = new Map<Value, Term>()
    const sums = new Map<Operation, string[]>()
    for (const operation of operations) {
      const { op, operands, result } = operation
      const terms = operands.map(operand => computed.get(operand.value) ?? this.#load(body, operand))
      if (isRowSum(operation)) sums.set(operation, this.#addToRowSum(body, terms[0]!))
      else if (isSum(operation)) this.#addToColumnSums(body, terms[0]!, result)
      else {
        const term = operators[op]!(body, ...terms)
        computed.set(result.value, term)
        if (this.#isStored(result.value)) body.write(copy => `(v128.store ${this.#place(result, copy)} ${term(copy)})`)
      }
    }
    const step = this.#copies * VECTOR_BYTES
    this.#inRow.statements.push(
      '(local.set $column (i32.const 0))',
      `(local.set $element (i32.mul (local.get $row) (i32.const ${width})))`,
      '(loop $columns',
      ...body.statements,
      `(drop ${advanced('$element', step)})`,
      `(br_if $columns (i32.lt_u ${advanced('$column', step)} (i32.const ${width * VALUE_BYTES}))))`,
    )
    for (const [operation, partial] of sums) this.#finishRowSum(operation, partial)
  }

  #load(body: Block, operand: Operand): Term {
    const { value, extent } = operand
    if (extent === 'row' || extent === 'whole' || uniformValue(value) !== undefined) return this.#invariant(operand)
    return body.define(copy => `(v128.load ${this.#place(operand, copy)})`)
  }

  /** An operand that stays the same along a row. */
  #invariant({ value, extent }: Operand): Term {
    const uniform = uniformValue(value)
    if (uniform !== undefined) return this.#inRow.constant(uniform)
    const index = extent === 'row' ? '(local.get $row)' : '(i32.const 0)'
    const loaded = () => `(v128.load32_splat (i32.add ${this.#memory.addresses.get(value)} ${index}))`
    return this.#rowValues.get(value) ?? this.#inRow.define(loaded)
  }

  #setRowValue(value: Value, term: Term): void {
    this.#rowValues.set(value, term)
    const address = this.#memory.addresses.get(value)
    if (address === undefined) return
    this.#inRow.write(() => `(f32.store (i32.add ${address} (local.get $row)) (f32x4.extract_lane 0 ${term(0)}))`)
  }

  /** Whether other parts or later sweeps read a value. */
  #isStored(value: Value): boolean {
    const readsLater = (operation: Operation) =>
      operation.operands.some(operand => operand.value === value) &&
      this.#sweepOf(operation) > this.#knownFrom.get(value)!
    return this.#memory.addresses.has(value) || this.#loop.operations.some(readsLater)
  }

  /** The arguments of a load or store. A result that only this loop reads has a row of the scratch memory. */
  #place({ value, extent }: Operand, copy: number): string {
    const { addresses, scratch } = this.#memory
    const { operations, width } = this.#loop
    const own = addresses.get(value)
    const row = own ? 0 : operations.findIndex(({ result }) => result.value === value)
    const index = own && extent === 'element' ? '$element' : '$column'
    return `offset=${row * width * VALUE_BYTES + copy * VECTOR_BYTES} (i32.add ${own ?? scratch} (local.get ${index}))`
  }

  /** Adds a term to the sum of the current row. @returns the variables with the partial sums */
  #addToRowSum(body: Block, term: Term): string[] {
    const partial = Array.from({ length: this.#copies }, () => this.#locals.vector())
    for (const name of partial) this.#inRow.write(() => `(local.set ${name} ${this.#locals.constant(0)})`)
    body.write(copy => `(local.set ${partial[copy]} (f32x4.add (local.get ${partial[copy]}) ${term(copy)}))`)
    return partial
  }

  #finishRowSum({ op, result }: Operation, partial: readonly string[]): void {
    const block = this.#inRow
    let sum = partial.map(name => block.literal(`(local.get ${name})`)).reduce((a, b) => block.apply('f32x4.add', a, b))
    sum = block.apply('f32x4.add', sum, block.shuffle(sum, sum, [2, 3, 0, 1]))
    sum = block.apply('f32x4.add', sum, block.shuffle(sum, sum, [1, 0, 3, 2]))
    if (op === 'ReduceMean') sum = block.apply('f32x4.div', sum, block.constant(this.#loop.width))
    this.#setRowValue(result.value, sum)
  }

  #addToColumnSums(body: Block, term: Term, sums: Operand): void {
    const address = this.#memory.addresses.get(sums.value)
    if (address === undefined) return // nothing reads them
    const bytes = this.#loop.width * VALUE_BYTES
    this.#beforeRows.write(() => `(memory.fill ${address} (i32.const 0) (i32.const ${bytes}))`)
    const sum = body.apply('f32x4.add', this.#load(body, sums), term)
    body.write(copy => `(v128.store ${this.#place(sums, copy)} ${sum(copy)})`)
  }
}

const isRowSum = (operation: Operation): boolean => isSum(operation) && operation.result.extent === 'row'
