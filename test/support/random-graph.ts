import { GraphBuilder } from '../../src/compute/engine/builder.ts'
import { type Graph, graphInputs, sizeOf, type Value } from '../../src/compute/engine/graph.ts'
import type { Random } from '../../src/core/math/random.ts'

/**
 * A graph of the operations that loops compute, among others, and values for its inputs. Its matrices are often square, and its values
 * are read many times and in other shapes: a loop can confuse those.
 */
export function randomGraph(stream: Random): { graph: Graph; feeds: Record<string, Float32Array> } {
  const pick = <T>(list: readonly T[]): T => list[stream.integer(list.length)]!
  const values = (shape: readonly number[]) => Float32Array.from({ length: sizeOf(shape) }, () => 2 * stream.next() - 1)
  const build = new GraphBuilder()
  const known: Value[] = []
  let inputs = 0
  const given = (shape: readonly number[]): Value => {
    const type = { shape, dtype: 'float32' } as const
    const input = () => build.input(`x${inputs++}`, type)
    return pick([input, input, input, () => build.constant(values(shape), type), () => build.fill(0.75, type)])()
  }
  /** A known value in this shape, if there is one. */
  const ofShape = (shape: readonly number[]): Value => {
    const fitting = known.filter(value => sizeOf(value.shape) === sizeOf(shape)).slice(-4)
    return fitting.length > 0 && stream.next() < 0.85 ? build.reshape(pick(fitting), shape) : given(shape)
  }
  const axisOf = ({ shape }: Value) => stream.integer(shape.length)
  const leading = ({ shape }: Value) => [...shape.keys()].slice(0, -1)
  const broadcast = ({ shape }: Value) =>
    ofShape(pick([shape, shape, shape, [], shape.slice(-1), shape.with(-1, 1), shape.slice(1), shape.with(0, 1)]))
  const positive = (x: Value) => build.add('Add', [build.add('Mul', [x, x]), build.fill(1, { ...x, shape: [] })])
  const arithmetic = (x: Value) => {
    const operands = [x, broadcast(x)]
    return build.add(pick(['Add', 'Sub', 'Mul']), pick([operands, operands.toReversed()]))
  }
  const pad = (x: Value, side: 'before' | 'after', axis: number, value: number) => {
    const none = x.shape.map(() => 0)
    return build.add('Pad', [x], { before: none, after: none, [side]: none.with(axis, 4), value })
  }
  const split = (x: Value, axis: number) => {
    const first = 1 + stream.integer(x.shape[axis]!)
    const rest = x.shape[axis]! - first
    return build.addMany('Split', [x], { axis, sizes: rest > 0 ? [first, rest] : [first] })
  }
  const operations: ((x: Value) => Value | readonly Value[])[] = [
    arithmetic,
    arithmetic,
    arithmetic,
    x => build.add(pick(['Neg', 'Sigmoid', 'Tanh']), [x]),
    x => build.add('Exp', [build.add('Neg', [positive(x)])]),
    x => build.add(pick(['Sqrt', 'Reciprocal']), [positive(x)]),
    x => build.add('Div', [x, positive(broadcast(x))]),
    x => build.add('Sub', [x, build.add('ReduceMean', [x], { axes: [x.shape.length - 1], keepDims: true })]),
    x => {
      const axes = pick([leading(x), [x.shape.length - 1], [axisOf(x)]])
      return build.add(pick(['ReduceSum', 'ReduceMean']), [x], {
        axes,
        keepDims: x.shape.length < 3 || pick([true, false]),
      })
    },
    x => build.add('Transpose', [x], { order: [...leading(x).reverse(), x.shape.length - 1] }),
    x => build.add('Transpose', [x], { order: [...leading(x).slice(0, -1), x.shape.length - 1, x.shape.length - 2] }),
    x => split(x, axisOf(x)),
    x => {
      const axis = axisOf(x)
      const joined = build.add('Concat', split(x, axis).toReversed(), { axis })
      return [joined, ...split(joined, axisOf(joined))]
    },
    x => build.add('Concat', [x, ofShape(x.shape)], { axis: axisOf(x) }),
    x => pad(x, pick(['after', 'after', 'before'] as const), pick([0, 0, axisOf(x)]), pick([0, 0, 1])),
    x =>
      build.reshape(x, pick([[1, ...x.shape.slice(-2).with(0, sizeOf(x.shape.slice(0, -1)))], x.shape.toReversed()])),
    x => build.add('MatMul', [x, given([x.shape.at(-1)!, pick([4, 16])])]),
    x => {
      const mask = build.add('Greater', [given(x.shape), given(x.shape)])
      return build.add('Where', [mask, arithmetic(x), x])
    },
  ]
  known.push(
    given(
      pick([
        [16, 16],
        [2, 16, 16],
        [4, 2, 8],
        [2, 3, 16, 12],
        [32, 64],
        [3, 5],
      ]),
    ),
  )
  for (let i = 0; i < 16; i++) {
    const usable = known.filter(({ shape }) => shape.length > 1 && sizeOf(shape) <= 8192)
    known.push(...[pick(operations)(pick([usable.at(-1)!, usable.at(-1)!, pick(usable)]))].flat())
  }
  const outputs = [known.at(-1)!, ...known.filter(() => stream.next() < 0.3), pick(known)]
  const graph = build.finish(new Map(outputs.map((value, i) => [`y${i}`, value])))
  return { graph, feeds: Object.fromEntries(graphInputs(graph).map(({ name, value }) => [name, values(value.shape)])) }
}
