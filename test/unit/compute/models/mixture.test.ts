import * as tf from '@tensorflow/tfjs-core'
import '@tensorflow/tfjs-backend-cpu'
import test from 'ava'
import { onnxEngine } from '../../../../src/compute/engine/onnx-engine.ts'
import { registerGradients } from '../../../../src/compute/engine/tfjs-gradients.ts'
import { expertShares, withinShares } from '../../../../src/compute/models/expert-shares.ts'
import { gpt } from '../../../../src/compute/models/gpt.ts'
import { type Mixture, mixture } from '../../../../src/compute/models/mixture.ts'
import { random } from '../../../../src/core/math/random.ts'
import { layoutModel } from '../../../../src/core/model/shard-layout.ts'
import { memoryOf } from '../../../compliance/models.ts'

const [TOKENS, WIDTH, EXPERTS] = [10, 3, 4]

type Settings = Pick<Mixture, 'topK' | 'capacity' | 'shares'>

/** What the layer is called with, as one flat vector: tokens, router, and one matrix for each expert. */
const SIZES = [TOKENS * WIDTH, WIDTH * EXPERTS, ...Array.from({ length: EXPERTS }, () => WIDTH * WIDTH)]

interface Choice {
  token: number
  expert: number
}

/** The same layer in plain numbers. The choice is made from `fixed`, as it has no gradient. */
function reference(values: readonly number[], fixed: readonly number[], settings: Settings, trains: boolean) {
  const { topK, capacity, shares } = settings
  const [x, router, ...experts] = cut(values)
  const before = probabilitiesOf(fixed)
  const now = probabilitiesOf(values)
  const free = choose(before, topK)
  const choices = trains ? choose(preferring(before, settings), topK) : free
  const rooms = shares.map(share =>
    trains ? Math.min(TOKENS, Math.ceil((capacity * share * choices.length) / EXPERTS)) : TOKENS,
  )
  const used = new Array<number>(EXPERTS).fill(0)
  const output = new Array<number>(TOKENS * WIDTH).fill(0)
  let left = 0
  for (const { token, expert } of choices) {
    used[expert]! += 1
    if (used[expert]! > rooms[expert]!) {
      left += 1
      continue
    }
    const gate = now[token]![expert]!
    for (let column = 0; column < WIDTH; column++) {
      let value = 0
      for (let i = 0; i < WIDTH; i++) value += x![token * WIDTH + i]! * experts[expert]![i * WIDTH + column]!
      output[token * WIDTH + column]! += gate * Math.tanh(value)
    }
  }
  const wanted = shares.map((_, e) => free.filter(({ expert }) => expert === e).length / free.length)
  const mean = wanted.map((_, e) => now.reduce((all, row) => all + row[e]!, 0) / TOKENS)
  const balance = EXPERTS * wanted.reduce((all, share, e) => all + share * mean[e]!, 0) - 1
  const sizes = logitsOf(x!, router!).map(row => Math.log(row.reduce((all, logit) => all + Math.exp(logit), 0)) ** 2)
  const penalty = 0.01 * balance + 0.001 * (sizes.reduce((all, size) => all + size, 0) / TOKENS)
  return { output, penalty, left, choices }
}

const descending = (row: readonly number[]) => [...row.keys()].sort((a, b) => row[b]! - row[a]!)

const choose = (probabilities: readonly (readonly number[])[], topK: number): Choice[] =>
  Array.from({ length: topK }, (_, k) =>
    probabilities.map((row, token) => ({ token, expert: descending(row)[k]! })),
  ).flat()

/** Own experts are more likely, by a factor that leaves the others their shares: the tokens that prefer them most. */
function preferring(probabilities: readonly (readonly number[])[], { topK, shares }: Settings) {
  const isOwn = (expert: number) => shares[expert]! >= 1
  if (shares.every(share => share === 1)) return probabilities
  // The k-th best of the others is chosen in place of the k-th last of a token's own choices.
  const ratios = probabilities.flatMap(row => {
    const ranked = descending(row)
    const others = ranked.filter(expert => !isOwn(expert)).slice(0, topK)
    return others.map((other, k) => row[other]! / row[ranked.filter(isOwn)[topK - 1 - k]!]!)
  })
  const most = Math.floor((topK * TOKENS * shares.reduce((all, share) => all + (share < 1 ? share : 0), 0)) / EXPERTS)
  const [last, next] = descending(ratios).slice(most - 1)
  const factor = Math.max(1, Math.sqrt(ratios[last!]! * ratios[next!]!))
  return probabilities.map(row => row.map((value, expert) => (isOwn(expert) ? factor * value : value)))
}

const cut = (values: readonly number[]): number[][] =>
  SIZES.map((size, i) => {
    const start = SIZES.slice(0, i).reduce((sum, before) => sum + before, 0)
    return values.slice(start, start + size)
  })

const logitsOf = (x: readonly number[], router: readonly number[]): number[][] =>
  Array.from({ length: TOKENS }, (_, token) =>
    Array.from({ length: EXPERTS }, (_, e) =>
      Array.from({ length: WIDTH }, (_, i) => x[token * WIDTH + i]! * router[i * EXPERTS + e]!).reduce((a, b) => a + b),
    ),
  )

function probabilitiesOf(values: readonly number[]): number[][] {
  const [x, router] = cut(values)
  return logitsOf(x!, router!).map(row => {
    const sum = row.reduce((all, logit) => all + Math.exp(logit), 0)
    return row.map(logit => Math.exp(logit) / sum)
  })
}

test.before(async () => {
  await registerGradients()
  await tf.setBackend('cpu')
})

for (const { own, copyShare = 0.75, ...sizes } of [
  { topK: 1, capacity: 1, own: [0, 1, 2, 3] },
  { topK: 2, capacity: 0.75, own: [0, 1, 2, 3] },
  { topK: 3, capacity: 4, own: [0, 1, 2, 3] },
  { topK: 1, capacity: 0.75, own: [2] },
  { topK: 1, capacity: 0.5, own: [2], copyShare: 0.3 },
  { topK: 2, capacity: 0.75, own: [0, 3] },
]) {
  const title = JSON.stringify({ ...sizes, own })
  const isOwn = Array.from({ length: EXPERTS }, (_, expert) => own.includes(expert))
  const settings = { ...sizes, shares: expertShares(isOwn, sizes.topK, copyShare) }
  const stream = random(title)
  const values = Array.from({ length: SIZES.reduce((a, b) => a + b) }, () => Math.fround(stream.normal()))
  const weights = Array.from({ length: TOKENS * WIDTH }, () => Math.fround(stream.normal()))
  const tensors = cut(values).map((part, i) =>
    tf.tensor2d(part, [part.length / (i === 1 ? EXPERTS : WIDTH), i === 1 ? EXPERTS : WIDTH]),
  )
  const layer = ([x, router, ...experts]: readonly tf.Tensor[], penalties?: tf.Scalar[]) =>
    mixture(
      x!,
      { ...settings, router: router!, experts: experts.map(matrix => rows => tf.tanh(tf.matMul(rows, matrix))) },
      penalties,
    )

  test.serial(`the layer agrees with plain loops in training, gradients included: ${title}`, t => {
    const { value, grads } = tf.valueAndGrads((...all) => {
      const penalties: tf.Scalar[] = []
      const y = tf.sum(tf.mul(layer(all, penalties), tf.tensor2d(weights, [TOKENS, WIDTH])))
      return tf.addN([y, ...penalties]) as tf.Scalar
    })(tensors)
    const loss = (changed: readonly number[]) => {
      const { output, penalty } = reference(changed, values, settings, true)
      return output.reduce((all, each, i) => all + each * weights[i]!, penalty)
    }
    const { left, choices } = reference(values, values, settings, true)
    t.is(left > 0, settings.capacity < 2, 'some tokens find no room')
    const away = choices.filter(({ expert }) => !own.includes(expert)).length / choices.length
    t.true(away <= (copyShare * (EXPERTS - own.length)) / EXPERTS, 'others get their share of an even spread')
    t.true(Math.abs(value.dataSync()[0]! - loss(values)) < 1e-4)
    const step = 1e-5
    for (const [i, gradient] of grads.flatMap(each => [...each.dataSync()]).entries()) {
      const slope = (loss(values.with(i, values[i]! + step)) - loss(values.with(i, values[i]! - step))) / (2 * step)
      t.true(Math.abs(gradient - slope) < 1e-4, `value ${i}: ${gradient}, expected ${slope}`)
    }
  })

  test.serial(`elsewhere every token finds room: ${title}`, t => {
    const { output, left } = reference(values, values, settings, false)
    t.is(left, 0)
    for (const [i, each] of layer(tensors).dataSync().entries()) t.true(Math.abs(each - output[i]!) < 1e-5)
  })
}

test.serial('copies get `copyShare` of an even spread, however many experts a token passes', t => {
  for (const [experts, trained, topK] of [
    [4, 1, 1],
    [4, 2, 2],
    [4, 3, 2],
    [8, 4, 4],
  ] as const) {
    const own = Array.from({ length: experts }, (_, expert) => expert < trained)
    const logits = tf.randomNormal([400, experts], 0, 1, 'float32', 1)
    const choices = tf.topk(withinShares(logits, expertShares(own, topK, 0.75), topK), topK).indices.dataSync()
    const away = choices.filter(expert => !own[expert]).length
    t.is(away, (0.75 * choices.length * (experts - trained)) / experts, `${trained} of ${experts}, top ${topK}`)
  }
})

test.serial('a single token chooses freely', t => {
  const logits = tf.tensor2d([[0, 1]])
  t.deepEqual(withinShares(logits, expertShares([true, false], 1, 0.75), 1).arraySync(), [[0, 1]])
})

test('the traced graph computes the gradients of some shards alone, which are those of the whole graph', async t => {
  const model = gpt({
    layers: 2,
    width: 8,
    heads: 2,
    context: 6,
    vocabulary: 11,
    experts: 3,
    route: 'token',
    topK: 2, // more than are trained below, so that the choice does not depend on what is trained
    capacity: 1.25,
  })
  const layout = layoutModel(model.parameters, 1)
  t.deepEqual(
    layout.shards.map(({ name }) => name),
    ['trunk', 'expert-0', 'expert-1', 'expert-2'],
  )
  const stream = random('traced')
  const tokens = () => Int32Array.from({ length: 24 }, () => stream.integer(11))
  const batch = { inputs: tokens(), targets: tokens() }
  const gradientsOf = async (trains?: readonly string[]) => {
    const memory = { ...memoryOf(model, layout), trains }
    const graph = await onnxEngine().compileTraining(model, 4, memory)
    const loss = await graph.lossAndGradients(batch)
    await graph.release()
    return { loss, gradients: memory.gradients }
  }
  const [whole, some] = [await gradientsOf(), await gradientsOf(['trunk', 'expert-1'])]
  t.is(some.loss, whole.loss)
  for (const { name, offset, length } of layout.shards) {
    const [all, own] = [whole, some].map(({ gradients }) => gradients.slice(offset, offset + length))
    t.true(all!.some(value => value !== 0))
    t.deepEqual(own, ['trunk', 'expert-1'].includes(name) ? all : new Float32Array(length).map(() => 0), name)
  }
})

test('with `copyShare: 1` the choice does not depend on what a peer trains, and by default it does', async t => {
  const stream = random('free choice')
  const tokens = () => Int32Array.from({ length: 24 }, () => stream.integer(11))
  const batch = { inputs: tokens(), targets: tokens() }
  const lossOf = async (
    settings: { copyShare?: number; topK?: number; feedback?: boolean },
    trains?: readonly string[],
  ) => {
    const sizes = { layers: 1, width: 8, heads: 2, context: 6, vocabulary: 11 }
    const model = gpt({ ...sizes, experts: 3, route: 'token', topK: 1, capacity: 1.25, ...settings })
    const memory = { ...memoryOf(model, layoutModel(model.parameters, 1)), trains }
    const graph = await onnxEngine().compileTraining(model, 4, memory)
    t.teardown(() => graph.release())
    return await graph.lossAndGradients(batch)
  }
  const free = await lossOf({})
  t.is(await lossOf({ copyShare: 1 }, ['trunk', 'expert-1']), free)
  t.is(await lossOf({ feedback: true }, ['trunk', 'expert-1']), free)
  t.not(await lossOf({}, ['trunk', 'expert-1']), free)
  t.not(await lossOf({ topK: 2, copyShare: 0.3 }, ['trunk', 'expert-0', 'expert-1']), await lossOf({ topK: 2 }))
})

test('shared units belong to the trunk, learn at every peer, and leave a token as many units as a dense model has', async t => {
  const sizes = { layers: 1, width: 8, heads: 2, context: 6, vocabulary: 11 }
  const model = gpt({ ...sizes, experts: 2, route: 'token', shared: 0.25, topK: 1, capacity: 1.25 })
  const layout = layoutModel(model.parameters, 1)
  const wide = layout.tensors.filter(({ name }) => name.endsWith('mlp.c_fc.weight'))
  t.deepEqual(
    wide.map(({ shard, shape }) => [shard, shape[1]]),
    [
      ['trunk', 8],
      ['expert-0', 24],
      ['expert-1', 24],
    ],
  )
  const stream = random('shared')
  const tokens = () => Int32Array.from({ length: 24 }, () => stream.integer(11))
  const memory = { ...memoryOf(model, layout), trains: ['trunk', 'expert-1'] }
  const graph = await onnxEngine().compileTraining(model, 4, memory)
  t.teardown(() => graph.release())
  await graph.lossAndGradients({ inputs: tokens(), targets: tokens() })
  const learns = wide.map(({ offset, length }) => memory.gradients.subarray(offset, offset + length).some(Boolean))
  t.deepEqual(learns, [true, false, true])
})
