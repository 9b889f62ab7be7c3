import test from 'ava'
import { eagerEngine } from '../../../../src/compute/engine/eager/eager-engine.ts'
import type { Engine, TrainingGraph } from '../../../../src/compute/engine/engine.ts'
import { sizeOf } from '../../../../src/compute/engine/graph.ts'
import { onnxEngine } from '../../../../src/compute/engine/onnx-engine.ts'
import { Orthogonalizer } from '../../../../src/compute/engine/orthogonalize.ts'
import { adamw, type Moments } from '../../../../src/compute/optim/adamw.ts'
import { muon } from '../../../../src/compute/optim/muon.ts'
import type { Optimizer } from '../../../../src/compute/optim/optimizer.ts'
import { random } from '../../../../src/core/math/random.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'

/** Wide, tall, square and fused matrices, two of equal shape, and a convolution's kernel of 2 x 2 pixels. */
const layout = layoutParameters([
  { name: 'embedding', shape: [7, 4], part: 'part-0' },
  { name: 'wide', shape: [4, 9], part: 'part-1', matrices: 1 },
  { name: 'tall', shape: [9, 4], part: 'part-1', matrices: 1 },
  { name: 'bias', shape: [5], part: 'part-1' },
  { name: 'fused', shape: [4, 12], part: 'part-2', matrices: 3 },
  { name: 'square', shape: [4, 4], part: 'part-2', matrices: 1 },
  { name: 'kernel', shape: [2, 2, 3, 4], part: 'part-2', matrices: 1 },
])
const matrices = layout.tensors.filter(tensor => tensor.matrices)

type Matrix = number[][]

const product = (a: Matrix, b: Matrix): Matrix =>
  a.map(row => b[0]!.map((_, j) => row.reduce((sum, value, k) => sum + value * b[k]![j]!, 0)))
const transpose = (a: Matrix): Matrix => a[0]!.map((_, j) => a.map(row => row[j]!))
const combine = (a: Matrix, b: Matrix, f: (a: number, b: number) => number): Matrix =>
  a.map((row, i) => row.map((value, j) => f(value, b[i]![j]!)))

/** The iteration as Jordan et al. print it, with a polynomial of its own for each of three rounds, in double precision. */
function newtonSchulz(given: Matrix): Matrix {
  if (given.length > given[0]!.length) return transpose(newtonSchulz(transpose(given)))
  const norm = Math.sqrt(Math.hypot(...product(given, transpose(given)).flat()))
  let x = given.map(row => row.map(value => value / norm))
  for (const [linear, cubic, quintic] of [
    [7.9424, -22.2873, 15.8239],
    [3.5875, -2.5845, 0.4893],
    [2.6604, -1.9134, 0.4194],
  ] as const) {
    const a = product(x, transpose(x))
    const b = combine(a, product(a, a), (a, square) => cubic * a + quintic * square)
    x = combine(x, product(b, x), (x, bx) => linear * x + bx)
  }
  return x
}

/** The matrices of a vector of the layout. */
function matricesOf(vector: Float32Array): { at(row: number, column: number): number; values: Matrix }[] {
  return matrices.flatMap(({ offset, length, shape, matrices = 1 }) => {
    const stride = shape.at(-1)!
    const columns = stride / matrices
    return Array.from({ length: matrices }, (_, part) => {
      const at = (row: number, column: number) => offset + row * stride + part * columns + column
      const values = Array.from({ length: length / stride }, (_, row) =>
        Array.from({ length: columns }, (_, column) => vector[at(row, column)]!),
      )
      return { at, values }
    })
  })
}

const normals = (seed: number, length = layout.length) => {
  const stream = random(seed)
  return Float32Array.from({ length }, () => stream.normal())
}

const engines = { traced: async () => onnxEngine(), eager: () => eagerEngine('javascript') }

for (const [name, engine] of Object.entries(engines)) {
  test(`${name}: updates are those of the papers`, async t => {
    const orthogonalizer = new Orthogonalizer(await engine(), layout)
    const graph: Pick<TrainingGraph, 'orthogonalize'> = { orthogonalize: vector => orthogonalizer.run(vector) }
    const init: Moments = { beta1: 0.8, beta2: 0.9, epsilon: 1e-8, weightDecay: 0.5 }
    const [optimizer, other] = [muon(init)(layout, graph), adamw(init)(layout)]
    const parameters = normals(0)
    const expected = parameters.slice()
    const state = Object.values(optimizer.state).map(({ length }) => new Float32Array(length))
    const otherState = [new Float32Array(layout.length), new Float32Array(layout.length)]
    const moment = new Float64Array(layout.length)
    for (const [age, rate] of [0.1, 0.05, 0.2].entries()) {
      const gradients = normals(age + 1)
      const before = expected.slice()
      other.update(expected, gradients, otherState, rate, age, 0.5)
      for (const [i, g] of gradients.entries()) moment[i] = 0.8 * moment[i]! + 0.2 * 0.5 * g
      const nesterov = Float32Array.from(moment, (m, i) => 0.8 * m + 0.2 * 0.5 * gradients[i]!)
      for (const { at, values } of matricesOf(nesterov)) {
        const size = 0.2 * Math.sqrt(Math.max(values.length, values[0]!.length))
        for (const [row, line] of newtonSchulz(values).entries()) {
          for (const [column, direction] of line.entries()) {
            const i = at(row, column)
            expected[i] = before[i]! - rate * (size * direction + 0.5 * before[i]!)
          }
        }
      }
      await optimizer.update(parameters, gradients, state, rate, age, 0.5)
      for (const [i, value] of expected.entries()) t.true(Math.abs(parameters[i]! - value) < 1e-5, `element ${i}`)
    }
    await orthogonalizer.release()
  })

  test(`${name}: directions are nearly orthogonal, whatever the gradient's size`, async t => {
    const orthogonalizer = new Orthogonalizer(await engine(), layout)
    for (const size of [1e-9, 1, 1e9]) {
      const vector = normals(5).map(value => size * value)
      const given = vector.slice()
      await orthogonalizer.run(vector)
      for (const { values } of matricesOf(vector)) {
        const [wide, longer] =
          values.length > values[0]!.length ? [transpose(values), values.length] : [values, values[0]!.length]
        const gram = product(wide, transpose(wide))
        for (const [i, row] of gram.entries()) {
          for (const [j, value] of row.entries()) {
            t.true(Math.abs(value / (0.04 * longer) - (i === j ? 1 : 0)) < 0.67, `[${i}, ${j}] ${value}`)
          }
        }
      }
      for (const { name, offset, length, matrices } of layout.tensors) {
        if (!matrices) t.deepEqual(vector.slice(offset, offset + length), given.slice(offset, offset + length), name)
      }
    }
    const faded = normals(5).map(value => 1e-17 * value)
    await orthogonalizer.run(faded)
    t.true(faded.every(value => Math.abs(value) < 0.01))
    const zeros = new Float32Array(layout.length)
    await orthogonalizer.run(zeros)
    t.true(zeros.every(value => value === 0))
    await orthogonalizer.release()
  })

  test(`${name}: vectors that are given at once get their own directions`, async t => {
    const orthogonalizer = new Orthogonalizer(await engine(), layout)
    t.teardown(() => orthogonalizer.release())
    const vectors = () => [normals(1), normals(2)]
    const [atOnce, inTurn] = [vectors(), vectors()]
    await Promise.all(atOnce.map(vector => orthogonalizer.run(vector)))
    for (const vector of inTurn) await orthogonalizer.run(vector)
    t.deepEqual(atOnce, inTurn)
  })
}

test('singular values down to a fiftieth of the largest come out between 0.7 and 1.3', async t => {
  const side = 8
  const diagonal = layoutParameters([{ name: 'matrix', shape: [side, side], part: 'part-0', matrices: 1 }])
  const orthogonalizer = new Orthogonalizer(onnxEngine(), diagonal)
  t.teardown(() => orthogonalizer.release())
  for (const second of [0.02, 0.1, 0.4, 1]) {
    const vector = new Float32Array(side * side)
    const given = [1, second, second, second, second, 0.3, 0.05, 0.02]
    for (const [i, value] of given.entries()) vector[i * (side + 1)] = value
    await orthogonalizer.run(vector)
    const found = given.map((_, i) => vector[i * (side + 1)]! / (0.2 * Math.sqrt(side)))
    t.true(Math.min(...found) > 0.7 && Math.max(...found) < 1.3, `${given} became ${found}`)
  }
})

/** An engine that lists the lengths of the inputs of each graph that is open. */
function listingEngine(threads = 1) {
  const engine = onnxEngine({ threads })
  const open = new Set<number[]>()
  const compileInference: Engine['compileInference'] = async (forward, inputs, memory) => {
    const graph = await engine.compileInference(forward, inputs, memory)
    const lengths = inputs.map(({ shape }) => sizeOf(shape))
    open.add(lengths)
    const release = async () => {
      open.delete(lengths)
      await graph.release()
    }
    return { run: graph.run, release }
  }
  return { backend: engine.backend, threads: engine.threads, compileInference, open }
}

/** Four times two matrices of half a million values, and two larger tensors of one shape that hold different matrices. */
const large = layoutParameters([
  ...[0, 1, 2, 3].flatMap(i => [
    { name: `wide-${i}`, shape: [4, 2 ** 17], part: 'part-0', matrices: 1 },
    { name: `bias-${i}`, shape: [4], part: 'part-0' },
    { name: `tall-${i}`, shape: [2 ** 17, 4], part: 'part-0', matrices: 1 },
  ]),
  { name: 'whole', shape: [4, 2 ** 19], part: 'part-0', matrices: 1 },
  { name: 'fused', shape: [4, 2 ** 19], part: 'part-0', matrices: 2 },
])

test('a large model is orthogonalised in groups of a million values, which share graphs', async t => {
  const engine = listingEngine()
  const orthogonalizer = new Orthogonalizer(engine, large)
  t.teardown(() => orthogonalizer.release())
  const given = normals(1, large.length)
  const vector = given.slice()
  await orthogonalizer.run(vector)
  t.deepEqual([...engine.open], [[2 ** 19, 2 ** 19], [2 ** 19, 2 ** 19], [2 ** 21], [2 ** 21]])
  for (const tensor of large.tensors) {
    const { name, offset, length } = tensor
    const expected = given.slice(offset, offset + length)
    const alone = new Orthogonalizer(onnxEngine(), layoutParameters([{ ...tensor, part: 'part-0' }]))
    await alone.run(expected).finally(() => alone.release())
    t.true(
      expected.every((value, i) => Math.abs(value - vector[offset + i]!) < 1e-3),
      name,
    )
  }
})

test('on several threads, all matrices are one group', async t => {
  const engine = listingEngine(2)
  const orthogonalizer = new Orthogonalizer(engine, large)
  t.teardown(() => orthogonalizer.release())
  await orthogonalizer.run(new Float32Array(large.length))
  t.is(engine.open.size, 1)
})

test('a release during the first run leaves no graph open', async t => {
  const engine = listingEngine()
  const orthogonalizer = new Orthogonalizer(engine, large)
  await Promise.all([orthogonalizer.run(new Float32Array(large.length)), orthogonalizer.release()])
  t.is(engine.open.size, 0)
})

test('a model without matrices between its layers is trained by AdamW', async t => {
  const flat = layoutParameters([{ name: 'embedding', shape: [7, 4], part: 'part-0' }])
  const updated = async (optimizer: Optimizer) => {
    const state = Object.values(optimizer.state).map(({ length }) => new Float32Array(length))
    const [parameters, gradients] = [new Float32Array(28).fill(1), Float32Array.from({ length: 28 }, (_, i) => i - 9)]
    await optimizer.update(parameters, gradients, state, 0.1, 0)
    return parameters
  }
  const unused = { orthogonalize: () => Promise.reject(new Error('There is nothing to orthogonalise')) }
  t.deepEqual(await updated(muon()(flat, unused)), await updated(adamw()(flat)))
})
