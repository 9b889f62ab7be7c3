import test from 'ava'
import { GraphBuilder } from '../../../../src/compute/engine/builder.ts'
import { type Graph, uniformValue, type Value } from '../../../../src/compute/engine/graph.ts'
import { openSession } from '../../../../src/compute/engine/open-session.ts'
import { optimize } from '../../../../src/compute/engine/optimize.ts'
import { mergeSubexpressions } from '../../../../src/compute/engine/passes/common-subexpressions.ts'
import { foldConstants } from '../../../../src/compute/engine/passes/constant-folding.ts'
import { fuseBiases } from '../../../../src/compute/engine/passes/convolution-biases.ts'
import { removeDeadCode } from '../../../../src/compute/engine/passes/dead-code.ts'
import { padProducts } from '../../../../src/compute/engine/passes/padded-products.ts'
import { selectReluGradients } from '../../../../src/compute/engine/passes/rectifiers.ts'
import { simplify } from '../../../../src/compute/engine/passes/simplify.ts'
import {
  fuseTransposes,
  transposeLeftFactors,
  transposeLeftStacks,
} from '../../../../src/compute/engine/passes/transposed-products.ts'

const matrix = { shape: [2, 3], dtype: 'float32' } as const

function graphOf(make: (build: GraphBuilder, x: Value) => Value): Graph {
  const build = new GraphBuilder()
  return build.finish(new Map([['y', make(build, build.input('x', matrix))]]))
}

const ops = (graph: Graph) => graph.nodes.map(node => node.op)
const output = (graph: Graph) => graph.outputs.get('y')!

test('dead code is removed, inputs are kept', t => {
  const graph = graphOf((build, x) => {
    build.add('Exp', [x])
    return build.fill(1, matrix)
  })
  t.deepEqual(ops(removeDeadCode(graph)), ['Input', 'Constant'])
})

test('operations on uniform constants fold to one number of the right shape', t => {
  const graph = graphOf((build, x) => {
    const three = build.add('Add', [
      build.fill(1, { shape: [3, 1], dtype: 'float32' }),
      build.fill(2, { ...matrix, shape: [3, 2] }),
    ])
    return build.add('Mul', [x, build.add('Transpose', [build.add('Neg', [three])], { order: [1, 0] })])
  })
  const folded = removeDeadCode(foldConstants(graph))
  t.deepEqual(ops(folded), ['Input', 'Constant', 'Mul'])
  const constant = output(folded).node.inputs[1]!
  t.is(uniformValue(constant), -3)
  t.deepEqual(constant.shape, [2, 3])
})

test('a transposition that moves only axes of size one becomes a reshape', t => {
  const turned = (shape: readonly number[], order: readonly number[]) =>
    ops(simplify(graphOf((build, x) => build.add('Transpose', [build.add('Reshape', [x], { shape })], { order }))))
  t.deepEqual(turned([2, 1, 3], [1, 0, 2]), ['Input', 'Reshape', 'Reshape'])
  t.deepEqual(turned([2, 1, 3], [2, 1, 0]), ['Input', 'Reshape', 'Transpose'])
})

test('a constant with different elements is not changed', t => {
  const graph = graphOf((build, x) => {
    const data = build.constant(Float32Array.of(1, 2, 3, 4, 5, 6), { shape: [3, 2], dtype: 'float32' })
    return build.add('Add', [x, build.add('Reshape', [data], { shape: [2, 3] })])
  })
  const folded = removeDeadCode(foldConstants(graph))
  t.deepEqual(ops(folded), ['Input', 'Constant', 'Add'])
  t.deepEqual(output(folded).node.inputs[1]!.node.data, Float32Array.of(1, 2, 3, 4, 5, 6))
})

test('integer division truncates when folded', t => {
  const type = { shape: [], dtype: 'int32' } as const
  const graph = graphOf(build => build.add('Div', [build.fill(-7, type), build.fill(2, type)]))
  t.is(uniformValue(output(foldConstants(graph))), -3)
})

test('neutral elements are removed, and their broadcasting is kept', t => {
  const same = graphOf((build, x) =>
    build.add('Mul', [build.fill(1, matrix), build.add('Add', [x, build.fill(0, matrix)])]),
  )
  t.is(output(simplify(same)).node.op, 'Input')
  const wider = graphOf((build, x) => build.add('Sub', [x, build.fill(0, { shape: [4, 1, 1], dtype: 'float32' })]))
  t.deepEqual([output(simplify(wider)).node.op, output(simplify(wider)).shape], ['Expand', [4, 2, 3]])
  const minus = graphOf((build, x) => build.add('Sub', [build.fill(0, matrix), x]))
  t.is(output(simplify(minus)).node.op, 'Sub')
})

test('chains of reshapes and transposes are merged or removed', t => {
  const reshaped = graphOf((build, x) => {
    const flat = build.add('Reshape', [x], { shape: [6] })
    return build.add('Reshape', [flat], { shape: [2, 3] })
  })
  t.is(output(simplify(reshaped)).node.op, 'Input')
  const transposed = graphOf((build, x) => {
    const once = build.add('Transpose', [x], { order: [1, 0] })
    return build.add('Transpose', [once], { order: [1, 0] })
  })
  t.is(output(simplify(transposed)).node.op, 'Input')
  const cube = graphOf(build => {
    const x = build.input('cube', { shape: [4, 2, 3], dtype: 'float32' })
    const once = build.add('Transpose', [x], { order: [1, 2, 0] })
    return build.add('Transpose', [once], { order: [1, 0, 2] })
  })
  const joined = output(simplify(cube))
  t.deepEqual(
    [joined.node.attributes.order, joined.shape],
    [
      [2, 1, 0],
      [3, 2, 4],
    ],
  )
})

test('common subexpressions are merged unless an attribute or a sign differs', t => {
  const twice = graphOf((build, x) => build.add('Add', [build.add('Exp', [x]), build.add('Exp', [x])]))
  t.deepEqual(ops(mergeSubexpressions(twice)), ['Input', 'Exp', 'Add'])
  const differing = graphOf((build, x) => {
    const sums = [0, 1].map(axis => build.add('ReduceSum', [x], { axes: [axis], keepDims: false }))
    const zeros = [0, -0].map(zero => build.fill(zero, { shape: [], dtype: 'float32' }))
    const [a, b] = sums.map((sum, i) =>
      build.add('ReduceSum', [build.add('Div', [sum, zeros[i]!])], { axes: [0], keepDims: false }),
    )
    return build.add('Add', [a!, b!])
  })
  t.deepEqual(ops(removeDeadCode(mergeSubexpressions(differing))).sort(), ops(differing).sort())
})

test('equal constants of any size are merged', t => {
  const masks = graphOf((build, x) => {
    const [a, b, c] = [
      [0, 1, 2],
      [0, 1, 2],
      [-0, 1, 2],
    ].map(values => build.constant(Float32Array.from(values), { shape: [3], dtype: 'float32' }))
    return build.add('Add', [build.add('Add', [build.add('Add', [x, a!]), b!]), c!])
  })
  t.is(ops(mergeSubexpressions(masks)).filter(op => op === 'Constant').length, 2)
})

test('transposes of factors are merged into a matrix product', t => {
  const graph = graphOf((build, x) => {
    const turned = build.add('Transpose', [x], { order: [1, 0] })
    return build.add('MatMul', [turned, turned], { transposeA: false, transposeB: true })
  })
  const absorbed = removeDeadCode(fuseTransposes(graph))
  t.deepEqual(ops(absorbed), ['Input', 'MatMul'])
  t.deepEqual(output(absorbed).node.attributes, { transposeA: true, transposeB: false })
})

test('a transposed left factor is transposed before the product, or the smaller factor and the result are', t => {
  const of = (columns: number) =>
    graphOf(build => {
      const [a, b] = [
        [4, 4],
        [4, columns],
      ].map((shape, i) => build.input(`${i}`, { shape, dtype: 'float32' }))
      return build.add('MatMul', [a!, b!], { transposeA: true, transposeB: false })
    })
  const changed = (columns: number) => ops(transposeLeftFactors(of(columns))).filter(op => op !== 'Input')
  t.deepEqual(changed(4), ['Transpose', 'MatMul'])
  t.deepEqual(changed(1), ['Transpose', 'MatMul', 'Transpose'])
  t.deepEqual(output(transposeLeftFactors(of(1))).shape, [4, 1])
})

test('a transposed left factor of a stack of matrices is itself transposed, however small the stack', t => {
  const graph = graphOf(build => {
    const a = build.input('a', { shape: [4, 64], dtype: 'float32' })
    const b = build.input('b', { shape: [1, 4, 1], dtype: 'float32' })
    return build.add('MatMul', [a, b], { transposeA: true, transposeB: false })
  })
  const changed = transposeLeftFactors(graph)
  t.deepEqual(ops(changed), ['Input', 'Input', 'Input', 'Transpose', 'MatMul'])
  t.deepEqual(output(changed).shape, [1, 64, 1])
})

test('a transposed stack of left factors is transposed before its product, but only for one thread', t => {
  const graph = graphOf(build => {
    const a = build.input('a', { shape: [2, 8, 4], dtype: 'float32' })
    return build.add('MatMul', [a, a], { transposeA: true, transposeB: false })
  })
  const leftOf = (changed: Graph) => output(changed).node.inputs[0]!.shape
  t.deepEqual(leftOf(transposeLeftStacks(graph)), [2, 4, 8])
  t.deepEqual(
    [1, 2].map(threads => leftOf(optimize(graph, { threads }))),
    [
      [2, 4, 8],
      [2, 8, 4],
    ],
  )
})

function productOf([rows, inner, columns]: readonly [number, number, number], transposeB = false): Graph {
  const build = new GraphBuilder()
  const a = build.input('a', { shape: [rows, inner], dtype: 'float32' })
  const b = build.input('b', { shape: transposeB ? [columns, inner] : [inner, columns], dtype: 'float32' })
  return build.finish(new Map([['y', build.add('MatMul', [a, b], { transposeA: false, transposeB })]]))
}

test('a product is padded if its rows are a multiple of 4 KiB, and it is neither small nor huge', t => {
  const innerOf = (...sides: [number, number, number]) => output(padProducts(productOf(sides))).node.inputs[0]!.shape[1]
  t.is(innerOf(256, 1024, 256), 1040)
  t.is(innerOf(384, 3072, 768), 3088)
  t.is(innerOf(256, 1536, 256), 1536)
  t.is(innerOf(128, 1024, 256), 1024)
  t.is(innerOf(256, 1024, 50_257), 1024)
})

test("both factors of a weight's gradient are padded by rows, before one is transposed", t => {
  const graph = graphOf(build => {
    const [a, b] = ['a', 'b'].map(name => build.input(name, { shape: [1024, 256], dtype: 'float32' }))
    return build.add('MatMul', [a!, b!], { transposeA: true, transposeB: false })
  })
  const pads = optimize(graph).nodes.filter(({ op }) => op === 'Pad')
  t.deepEqual(
    pads.map(({ outputs }) => outputs[0]!.shape),
    [
      [1040, 256],
      [1040, 256],
    ],
  )
})

test('padding does not change a product', async t => {
  const integers = (step: number) => Float32Array.from({ length: 256 * 1024 }, (_, i) => ((i * step) % 13) - 6)
  const resultOf = async (graph: Graph) => {
    const session = await openSession(graph, { a: integers(5), b: integers(7) }, { provider: 'cpu', threads: 1 })
    return (await session.run({}).finally(() => session.release())).y!
  }
  for (const transposeB of [false, true]) {
    const graph = productOf([256, 1024, 256], transposeB)
    const [found, expected] = [await resultOf(padProducts(graph)), await resultOf(graph)]
    t.true(found.every((value, i) => value === expected[i]))
  }
})

test('for stacked matrices, only transposes of the last two axes are merged', t => {
  const stacked = (order: number[]) =>
    graphOf((build, x) => {
      const cube = build.add('Transpose', [build.add('Reshape', [x], { shape: [1, 2, 3] })], { order })
      return build.add('MatMul', [cube, cube], { transposeA: false, transposeB: true })
    })
  const absorbs = (order: number[]) => !ops(removeDeadCode(fuseTransposes(stacked(order)))).includes('Transpose')
  t.true(absorbs([0, 2, 1]))
  for (const order of [
    [1, 0, 2],
    [2, 1, 0],
    [1, 2, 0],
  ])
    t.false(absorbs(order))
})

test('a uniform operand becomes a scalar unless it broadcasts the other one', t => {
  const graph = graphOf((build, x) => build.add('Div', [build.fill(2, matrix), x]))
  t.deepEqual(output(simplify(graph)).node.inputs[0]!.shape, [])
  t.deepEqual(output(simplify(graph)).shape, [2, 3])
  const wider = graphOf((build, x) => build.add('Mul', [x, build.fill(2, { shape: [4, 2, 3], dtype: 'float32' })]))
  t.deepEqual(output(simplify(wider)).shape, [4, 2, 3])
})

test('rows are scattered sequentially if there are several threads', t => {
  const graph = graphOf((build, x) => {
    const ids = build.add('Cast', [build.fill(1, { shape: [2, 1], dtype: 'int32' })], { to: 'int64' })
    return build.add('ScatterRows', [build.fill(0, { shape: [5, 3], dtype: 'float32' }), ids, x])
  })
  t.true(ops(optimize(graph)).includes('ScatterRows'))
  t.false(ops(optimize(graph, { threads: 2 })).includes('ScatterRows'))
  t.deepEqual(output(optimize(graph, { threads: 2 })).shape, [5, 3])
})

test('optimize verifies its input', t => {
  const graph = graphOf((build, x) => build.add('Exp', [x]))
  t.throws(() => optimize({ ...graph, nodes: [] }), { message: /wrong after the trace/ })
})

test('mixed precision: only products are float16, and a shared factor is cast once', t => {
  const graph = graphOf((build, x) => {
    const product = build.add('MatMul', [x, x], { transposeA: true, transposeB: false })
    return build.add('Exp', [product])
  })
  const halved = optimize(graph, { backend: 'cuda', precision: 'mixed' })
  t.deepEqual(ops(halved), ['Input', 'Cast', 'MatMul', 'Cast', 'Exp'])
  t.is(halved.nodes.find(({ op }) => op === 'MatMul')!.outputs[0]!.dtype, 'float16')
  t.is(output(halved).dtype, 'float32')
})

test('the gradient of a ReLU is one Where that depends on its output alone', t => {
  const scalar = { shape: [], dtype: 'float32' } as const
  const graph = graphOf((build, x) => {
    const before = build.add('Exp', [x])
    const relu = build.add('Relu', [before])
    const above = build.add('Greater', [before, build.fill(0, scalar)])
    const step = build.add('Where', [above, build.fill(1, scalar), build.fill(0, scalar)])
    return build.add('Mul', [build.add('Sin', [relu]), step])
  })
  const y = output(removeDeadCode(selectReluGradients(graph)))
  t.is(y.node.op, 'Where')
  const [condition, kept] = y.node.inputs
  t.deepEqual([condition!.node.inputs[0]!.node.op, kept!.node.op], ['Relu', 'Sin'])
})

const window = { strides: [1, 1], dilations: [1, 1], before: [0, 0], after: [0, 0], group: 1 }

function biased(bias: readonly number[], use?: (build: GraphBuilder, convolved: Value) => Value): Graph {
  return graphOf((build, x) => {
    const image = build.add('Reshape', [x], { shape: [1, 3, 2, 1] })
    const filter = build.fill(2, { shape: [2, 3, 1, 1], dtype: 'float32' })
    const convolved = build.add('Conv', [image, filter], window)
    const moved = build.add('Transpose', [convolved], { order: [0, 2, 3, 1] })
    const sum = build.add('Add', [build.fill(1, { shape: bias, dtype: 'float32' }), moved])
    return use ? build.add('Add', [sum, use(build, convolved)]) : sum
  })
}

test('a bias per channel is merged into the preceding convolution', t => {
  const absorbed = removeDeadCode(fuseBiases(biased([2])))
  t.deepEqual(ops(absorbed).slice(-2), ['Conv', 'Transpose'])
  t.is(absorbed.nodes.at(-2)!.inputs.length, 3)
  t.deepEqual(output(absorbed).shape, [1, 2, 1, 2])
})

test('other additions, and those that would duplicate the convolution, are kept', t => {
  for (const kept of [
    biased([2, 1, 1]),
    biased([1]),
    biased([2], (build, convolved) => build.add('Reshape', [convolved], { shape: [1, 2, 1, 2] })),
  ]) {
    t.deepEqual(ops(removeDeadCode(fuseBiases(kept))), ops(kept))
  }
})
