import type { GraphBuilder } from '../builder.ts'
import { type Node, uniformValue, type Value } from '../graph.ts'
import type { ExampleAxis } from './example-axes.ts'

export interface Separation {
  build: GraphBuilder
  /** Examples in a batch. */
  examples: number
  /** Where the examples are in each value of the traced graph. */
  axes: ReadonlyMap<Value, ExampleAxis>
  /** Maps the values of the traced graph to those of the new one. */
  copies: ReadonlyMap<Value, Value>
}

/**
 * Takes a sum over examples apart: [examples, ...shape of the sum]. The gradient of a parameter is such a sum, whose terms belong to one
 * example each if the examples of a batch meet nowhere before.
 * @returns undefined if they meet, or in a way that no rule knows
 */
export function separate(sum: Value, separation: Separation): Value | undefined {
  const { build, examples, copies } = separation
  if (examples === 1) return build.reshape(copies.get(sum)!, [1, ...sum.shape])
  return rules[sum.node.op]?.(sum.node, separation)
}

type Rule = (node: Node, separation: Separation) => Value | undefined

/** Returns the values if none is undefined. */
const all = (values: readonly (Value | undefined)[]): Value[] | undefined =>
  values.every(value => value !== undefined) ? (values as Value[]) : undefined

/** Separates an addition, whose terms must both be sums over examples. */
const addition: Rule = ({ op, inputs }, separation) => {
  const terms = all(inputs.map(input => separate(input, separation)))
  return terms && separation.build.add(op, terms)
}

/** Separates a scaling, whose second operand is the same for all examples. */
const scaling: Rule = ({ op, inputs, outputs }, separation) => {
  const [sum, factor] = inputs as [Value, Value]
  const isScale = separation.axes.get(factor) === 'shared' && sum.shape.length === outputs[0]!.shape.length
  const terms = isScale ? separate(sum, separation) : undefined
  return terms && separation.build.add(op, [terms, separation.copies.get(factor)!])
}

/** Splits the first axis, whose outermost component the examples are: [examples, rest, ...]. */
function apart(value: Value, { axes, copies, build, examples }: Separation): Value | undefined {
  const [rows, ...rest] = value.shape
  return axes.get(value) === 0 ? build.reshape(copies.get(value)!, [examples, rows! / examples, ...rest]) : undefined
}

const reduceSum: Rule = ({ inputs, attributes }, separation) => {
  const axes = attributes.axes as readonly number[]
  const x = axes.includes(0) ? apart(inputs[0]!, separation) : undefined
  const reduced = axes.map(axis => axis + 1)
  return x && separation.build.add('ReduceSum', [x], { ...attributes, axes: reduced })
}

/** The gradient of a weight: the product of a layer's inputs and of its outputs' gradients, whose rows belong to examples. */
const matMul: Rule = ({ inputs, attributes }, separation) => {
  const isSum = attributes.transposeA === true && attributes.transposeB !== true && inputs[0]!.shape.length === 2
  const factors = isSum ? all(inputs.map(input => apart(input, separation))) : undefined
  return factors && separation.build.add('MatMul', factors, attributes)
}

/** The gradient of a table: each example gets one of its own. */
const scatterRows: Rule = ({ inputs }, separation) => {
  const { build, examples } = separation
  const [table, places, updates] = inputs as [Value, Value, Value]
  const own = all([apart(places, separation), apart(updates, separation)])
  if (!own || uniformValue(table) !== 0) return undefined
  const [rows, ...rest] = table.shape as [number, ...number[]]
  const starts = BigInt64Array.from({ length: examples }, (_, example) => BigInt(example * rows))
  const first = build.constant(starts, { shape: [examples, 1, 1], dtype: 'int64' })
  const zeros = build.fill(0, { shape: [examples * rows, ...rest], dtype: table.dtype })
  const moved = build.reshape(build.add('Add', [own[0]!, first]), places.shape)
  const tables = build.add('ScatterRows', [zeros, moved, build.reshape(own[1]!, updates.shape)])
  return build.reshape(tables, [examples, rows, ...rest])
}

const rules: Readonly<Record<string, Rule>> = {
  Add: addition,
  Sub: addition,
  Mul: scaling,
  Div: scaling,
  Identity: ({ inputs }, separation) => separate(inputs[0]!, separation),
  Reshape: ({ inputs, outputs }, separation) => {
    const terms = separate(inputs[0]!, separation)
    return terms && separation.build.reshape(terms, [separation.examples, ...outputs[0]!.shape])
  },
  Transpose: ({ inputs, attributes }, separation) => {
    const terms = separate(inputs[0]!, separation)
    const order = [0, ...(attributes.order as readonly number[]).map(axis => axis + 1)]
    return terms && separation.build.add('Transpose', [terms], { order })
  },
  ReduceSum: reduceSum,
  MatMul: matMul,
  ScatterRows: scatterRows,
}
