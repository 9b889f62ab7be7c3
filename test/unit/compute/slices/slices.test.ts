import test, { type ExecutionContext } from 'ava'
import { gpt } from '../../../../src/compute/models/gpt.ts'
import { llama } from '../../../../src/compute/models/llama.ts'
import type { Cut, Model } from '../../../../src/compute/models/model.ts'
import { cutSlices, placeSlice } from '../../../../src/compute/models/slices.ts'
import { createOptimizer } from '../../../../src/compute/optim/registry.ts'
import { openReplica } from '../../../../src/compute/replica/open-replica.ts'
import { openSlice } from '../../../../src/compute/slices/open-slice.ts'
import { initialParameters } from '../../../../src/compute/trainer/assemble-trainer.ts'
import { random } from '../../../../src/core/math/random.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import type { SliceLink } from '../../../../src/core/model/shard-host.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { createArena } from '../../../../src/core/vectors/arena.ts'
import { addScaled } from '../../../../src/core/vectors/vector.ts'

const sizes = { layers: 2, width: 24, context: 16, vocabulary: 64 }
const models = {
  gpt: gpt({ ...sizes, heads: 3 }),
  llama: llama({ ...sizes, heads: 6, keyValueHeads: 3, inner: 32, rotaryBase: 100, epsilon: 1e-5, tied: false }),
  qwen2: llama({
    ...sizes,
    heads: 6,
    keyValueHeads: 3,
    inner: 32,
    rotaryBase: 100,
    epsilon: 1e-5,
    tied: false,
    qkvBias: true,
    headSize: 8,
    window: 5,
  }),
}
const stream = random('slices')
const tokens = () => Int32Array.from({ length: 64 }, () => stream.integer(64))
const batch = { inputs: tokens(), targets: tokens() }
const arena = createArena()
const optimizer = createOptimizer.settings.parse({ kind: 'sgd', learningRate: 0.1 })
const trains = { optimizer, batchSize: 4, gradientClip: 0, threads: 1, arena }
const step = { learningRate: 0.1, seed: 1 }

async function open(t: ExecutionContext, model: Model, index: number, count: number) {
  const slice = cutSlices(model, count)[index]!
  const layout = layoutParameters(slice.parameters)
  const parameters = initialParameters(slice, layout, 1, arena)
  const place = { index, count, clock: systemClock }
  const { replica, host } = await openSlice({ ...slice, layouts: [] }, { ...trains, ...place, layout, parameters })
  t.teardown(() => replica.release())
  return { slice, layout, parameters, replica, host }
}

/** Calls all others and adds their answers up. */
const sumOf = (others: readonly SliceLink[]): SliceLink => ({
  async pass(call, values, answer, signal) {
    const parts = others.map(() => arena.floats(answer.length))
    await Promise.all(others.map((other, i) => other.pass(call, values, parts[i]!, signal)))
    answer.fill(0)
    for (const part of parts) addScaled(answer, part, 1)
  },
})

async function trainTogether(t: ExecutionContext, model: Model, count: number) {
  const peers = []
  for (let index = 0; index < count; index++) peers.push(await open(t, model, index, count))
  peers[0]!.host.connect(sumOf(peers.slice(1).map(({ host }) => host)))
  const losses: number[] = []
  for (let age = 0; age < 3; age++) {
    const updates = await Promise.all(peers.map(({ replica }) => replica.update(batch, { ...step, age })))
    losses.push(updates[0]!.loss)
  }
  const found = new Map(model.parameters.map(({ name }) => [name, [] as [Float32Array, Cut | undefined][]]))
  for (const { slice, layout, parameters } of peers) {
    for (const { name, offset, length } of layout.tensors) {
      const { cut } = slice.parameters.find(parameter => parameter.name === name)!
      found.get(name)!.push([parameters.subarray(offset, offset + length), cut])
    }
  }
  return { losses, found, measured: await peers[0]!.replica.evaluate(batch) }
}

async function trainAlone(t: ExecutionContext, model: Model) {
  const layout = layoutParameters(model.parameters)
  const parameters = initialParameters(model, layout, 1, arena)
  const replica = await openReplica('cpu', {
    ...trains,
    model,
    layout,
    parameters,
    microBatches: 1,
    precision: 'float32',
  })
  t.teardown(() => replica.release())
  const losses: number[] = []
  for (let age = 0; age < 3; age++) losses.push((await replica.update(batch, { ...step, age })).loss)
  return { losses, layout, parameters, measured: await replica.evaluate(batch) }
}

const distance = (a: Float32Array, b: Float32Array) => Math.max(...a.map((value, i) => Math.abs(value - b[i]!)))

for (const [kind, count] of [
  ['gpt', 1],
  ['gpt', 2],
  ['gpt', 3],
  ['llama', 2],
  ['qwen2', 2],
] as const) {
  test(`${count} slices train like the whole ${kind}`, async t => {
    const model = models[kind]
    const [alone, together] = [await trainAlone(t, model), await trainTogether(t, model, count)]
    t.true(distance(Float32Array.from(alone.losses), Float32Array.from(together.losses)) < 1e-5)
    t.true(alone.losses[2]! < alone.losses[0]! - 0.01)
    t.true(Math.abs(alone.measured.loss - together.measured.loss) < 1e-5)
    for (const { name, offset, length } of alone.layout.tensors) {
      const whole = alone.parameters.subarray(offset, offset + length)
      const placed = new Float32Array(length)
      for (const [values, cut] of together.found.get(name)!) {
        if (cut) placeSlice(placed, values, cut)
        else placed.set(values)
      }
      t.true(distance(whole, placed) < 1e-5, `${name} is off by ${distance(whole, placed)}`)
    }
  })
}

test('a peer that closes its trainer in mid-batch lets the other slices forget what they keep', async t => {
  const [first, second] = [await open(t, models.gpt, 0, 2), await open(t, models.gpt, 1, 2)]
  const stop = new AbortController()
  const kept = new Set<string>()
  first.host.connect({
    async pass(call, ...rest) {
      if (call.pass === 'begin') kept.add(call.id)
      if (call.pass === 'end') kept.delete(call.id)
      await second.host.pass(call, ...rest)
      if (call.pass === 'forward') stop.abort()
    },
  })
  await t.throwsAsync(async () => await first.replica.update(batch, { ...step, age: 0, signal: stop.signal }), {
    any: true,
  })
  t.true(kept.size > 0)
  await first.replica.release()
  t.is(kept.size, 0)
})
