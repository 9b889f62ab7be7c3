import type { Node, Value } from '../../graph.ts'

/** Values in a SIMD vector. */
export const LANES = 4
export const VALUE_BYTES = 4
export const VECTOR_BYTES = LANES * VALUE_BYTES

/** The expression of a vector, in the text format of WebAssembly, for each copy of a block's statements. */
export type Term = (copy: number) => string

/** The local variables of a function, and the constants that it sets before its loops. */
export class Locals {
  readonly #constants = new Map<number, string>()
  #count = 0

  /** Declares a new vector variable, and returns its name. */
  vector(): string {
    return `$${this.#count++}v`
  }

  /** Returns a variable that holds a constant. V8 would build a constant inside a loop anew in each iteration. */
  constant(value: number): string {
    const [bits] = new Int32Array(Float32Array.of(value).buffer)
    return `(local.get ${this.#constants.get(bits!) ?? this.#constants.set(bits!, this.vector()).get(bits!)})`
  }

  /** Returns the variables' declarations, and the statements that set the constants. */
  text(): string[] {
    return [
      ...Array.from({ length: this.#count }, (_, i) => `(local $${i}v v128)`),
      ...[...this.#constants].map(([bits, name]) => `(local.set ${name} (i32x4.splat (i32.const ${bits})))`),
    ]
  }
}

/**
 * Statements on vectors. Each is written several times, for neighbouring vectors: an operation waits some cycles for the one before it,
 * and the processor computes the other copies meanwhile.
 */
export class Block {
  readonly statements: string[] = []
  readonly #locals: Locals
  readonly #copies: number

  constructor(locals: Locals, copies = 1) {
    this.#locals = locals
    this.#copies = copies
  }

  write(statement: Term): void {
    for (let copy = 0; copy < this.#copies; copy++) this.statements.push(statement(copy))
  }

  /** Computes an expression now. The result of a block with one copy serves all copies of other blocks. */
  define(expression: Term): Term {
    const names = Array.from({ length: this.#copies }, () => this.#locals.vector())
    this.write(copy => `(local.set ${names[copy]} ${expression(copy)})`)
    return copy => `(local.get ${names[copy % names.length]})`
  }

  apply(instruction: string, ...operands: readonly Term[]): Term {
    return this.define(copy => `(${instruction} ${operands.map(operand => operand(copy)).join(' ')})`)
  }

  /** Picks lanes of two vectors. @param lanes the source of each lane of the result: 0 to 3 in `a`, or 4 to 7 in `b` */
  shuffle(a: Term, b: Term, lanes: readonly number[]): Term {
    const bytes = lanes.flatMap(lane => Array.from({ length: VALUE_BYTES }, (_, byte) => lane * VALUE_BYTES + byte))
    return this.apply(`i8x16.shuffle ${bytes.join(' ')}`, a, b)
  }

  constant(value: number): Term {
    return this.literal(this.#locals.constant(value))
  }

  literal(expression: string): Term {
    return () => expression
  }
}

/** Returns an expression that adds to an integer variable, and evaluates to its new value. */
export const advanced = (name: string, step: number): string =>
  `(local.tee ${name} ${plus(`(local.get ${name})`, step)})`

export const plus = (integer: string, term: number): string => `(i32.add ${integer} (i32.const ${term}))`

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
