import type { Graph, Node, Value } from '../graph.ts'

/**
 * Where the examples of a batch are in a value: the index of an axis whose outermost component they are, `shared` for a value that
 * depends on no example, `mixed` for one whose elements may depend on several.
 */
export type ExampleAxis = number | 'shared' | 'mixed'

/**
 * Finds where the examples are in each value. @param isBatch says which inputs hold examples, along their first axis
 */
export function exampleAxes(
  graph: Graph,
  examples: number,
  isBatch: (input: string) => boolean,
): ReadonlyMap<Value, ExampleAxis> {
  const axes = new Map<Value, ExampleAxis>()
  for (const node of graph.nodes) {
    const isSource = node.op === 'Input' && isBatch(String(node.attributes.name))
    const axis = isSource ? 0 : axisAfter(node, axes, examples)
    for (const output of node.outputs) axes.set(output, axis)
  }
  return axes
}

function axisAfter(node: Node, axes: ReadonlyMap<Value, ExampleAxis>, examples: number): ExampleAxis {
  const before = node.inputs.map(input => axes.get(input)!)
  if (before.every(axis => axis === 'shared')) return 'shared'
  if (before.includes('mixed')) return 'mixed'
  const rule = rules.get(node.op)
  const axis = rule?.(node, before as Place[], examples)
  const size = node.outputs[0]!.shape[axis ?? -1] ?? 0
  return axis !== undefined && size > 0 && size % examples === 0 ? axis : 'mixed'
}

type Place = number | 'shared'

/** Follows the examples through one operator. @returns their axis in the output; undefined if they mix there */
type Rule = (node: Node, before: readonly Place[], examples: number) => number | undefined

/**
 * Follows examples through an elementwise operator. Broadcasting aligns the last axes, and the examples must be at the
 * same place in all inputs that have them.
 */
const elementwise: Rule = ({ inputs, outputs }, before) => {
  const rank = outputs[0]!.shape.length
  const places = before.flatMap((axis, i) => (axis === 'shared' ? [] : [axis + rank - inputs[i]!.shape.length]))
  return places.every(place => place === places[0]) ? places[0] : undefined
}

/**
 * Makes the rule for an operator that treats each example by itself, unless `touches` says that it works along their
 * axis.
 */
const unless =
  (touches: (node: Node, axis: number) => boolean): Rule =>
  (node, before) => {
    const axis = elementwise(node, before, 0)
    return axis === undefined || touches(node, axis) ? undefined : axis
  }

const reduction: Rule = ({ attributes }, [axis]) => {
  const reduced = attributes.axes as readonly number[]
  if (reduced.includes(axis as number)) return undefined
  return attributes.keepDims
    ? (axis as number)
    : (axis as number) - reduced.filter(each => each < (axis as number)).length
}

/** After a reshape, the examples are on the axis before which there are as many elements as before the old one. */
const reshape: Rule = ({ inputs, outputs }, [axis], examples) => {
  const product = (shape: readonly number[], end: number) => shape.slice(0, end).reduce((all, size) => all * size, 1)
  const before = product(inputs[0]!.shape, axis as number)
  const { shape } = outputs[0]!
  const found = shape.findIndex((size, i) => product(shape, i) === before && size % examples === 0)
  return found < 0 ? undefined : found
}

/**
 * Follows examples through a matrix product. In its rows or columns they stay there. If both factors have them, they
 * must lie along one of the first axes.
 */
const matMul: Rule = ({ inputs, outputs, attributes }, [a, b]) => {
  const rank = outputs[0]!.shape.length
  const place = (axis: Place | undefined, i: 0 | 1, transposed: unknown) => {
    if (axis === 'shared' || axis === undefined) return undefined
    const fromEnd = inputs[i]!.shape.length - axis
    const isOuter = fromEnd > 2
    const outer = i === 0 ? 2 : 1 // rows of the first factor, columns of the second
    const own = transposed ? 3 - fromEnd : fromEnd
    return isOuter ? rank - fromEnd : own === outer ? rank - outer : -1
  }
  const places = [place(a, 0, attributes.transposeA), place(b, 1, attributes.transposeB)]
  const known = places.filter(each => each !== undefined)
  if (known.includes(-1) || known.some(each => each !== known[0])) return undefined
  return known.length === 2 && known[0]! >= rank - 2 ? undefined : known[0]
}

const gather: Rule = ({ inputs, attributes }, [x, indices]) => {
  const at = attributes.axis as number
  if (x === 'shared') return at + (indices as number)
  if (indices !== 'shared' || x === at) return undefined
  return (x as number) < at ? (x as number) : (x as number) + inputs[1]!.shape.length - 1
}

const list = (value: unknown) => value as readonly number[]

const table: readonly (readonly [ops: string, Rule])[] = [
  ['Identity Abs Neg Sign Exp Log Sqrt Reciprocal Tanh Sigmoid Erf Softplus Floor Ceil Round', elementwise],
  ['Sin Cos Tan Asin Acos Atan Sinh Cosh Asinh Acosh Atanh Relu Elu Selu LeakyRelu IsNaN IsInf Not Cast', elementwise],
  [
    'Add Sub Mul Div Pow Min Max Mod BitwiseAnd Equal Greater GreaterOrEqual Less LessOrEqual And Or Where',
    elementwise,
  ],
  ['Expand', elementwise],
  ['Softmax CumSum Concat Split', unless(({ attributes }, axis) => attributes.axis === axis)],
  ['Tile', unless(({ attributes }, axis) => list(attributes.repeats)[axis] !== 1)],
  ['Pad', unless(({ attributes }, axis) => list(attributes.before)[axis] !== 0 || list(attributes.after)[axis] !== 0)],
  [
    'Slice',
    unless(({ attributes, inputs }, axis) => {
      return list(attributes.sizes)[axis] !== inputs[0]!.shape[axis] || list(attributes.steps)[axis] !== 1
    }),
  ],
  ['ReduceSum ReduceMean ReduceMax ReduceMin ReduceProd', reduction],
  ['Transpose', ({ attributes }, [axis]) => list(attributes.order).indexOf(axis as number)],
  ['Reshape', reshape],
  ['MatMul', matMul],
  ['Gather', gather],
]

const rules = new Map(table.flatMap(([ops, rule]) => ops.split(' ').map(op => [op, rule] as const)))
