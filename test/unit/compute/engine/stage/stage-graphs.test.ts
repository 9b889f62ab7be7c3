import test from 'ava'
import { onnxEngine } from '../../../../../src/compute/engine/onnx-engine.ts'
import { openHead } from '../../../../../src/compute/engine/stage/head-graph.ts'
import { openRow } from '../../../../../src/compute/engine/stage/row-graph.ts'
import { gpt } from '../../../../../src/compute/models/gpt.ts'
import { llama } from '../../../../../src/compute/models/llama.ts'
import type { Model } from '../../../../../src/compute/models/model.ts'
import { cutStages } from '../../../../../src/compute/models/stages.ts'
import { initialParameters } from '../../../../../src/compute/trainer/assemble-trainer.ts'
import { random } from '../../../../../src/core/math/random.ts'
import { layoutParameters } from '../../../../../src/core/model/layout.ts'
import { createArena } from '../../../../../src/core/vectors/arena.ts'

const sizes = { layers: 4, width: 32, heads: 4, context: 16, vocabulary: 64 }
const models = {
  gpt: gpt(sizes),
  llama: llama({ ...sizes, keyValueHeads: 2, inner: 48, rotaryBase: 100, epsilon: 1e-5, tied: false }),
}
const batchSize = 2
const stream = random('stages')
const tokens = () => Int32Array.from({ length: 16 * batchSize }, () => stream.integer(64))
const batch = { inputs: tokens(), targets: tokens() }
const arena = createArena()

async function wholeModel(model: Model) {
  const layout = layoutParameters(model.parameters)
  const parameters = initialParameters(model, layout, 1, arena)
  const memory = { layout, parameters, gradients: arena.floats(layout.length) }
  const graph = await onnxEngine({ threads: 1 }).compileTraining(model, batchSize, memory)
  const loss = await graph.lossAndGradients(batch)
  const measured = await graph.evaluate(batch)
  await graph.release()
  return { layout, loss, gradients: memory.gradients, measured }
}

for (const [kind, count] of [
  ['gpt', 2],
  ['gpt', 3],
  ['gpt', 4],
  ['llama', 2],
] as const) {
  test(`${count} stages have the loss and the gradients of the whole ${kind}`, async t => {
    const model = models[kind]
    const whole = await wholeModel(model)
    const stages = []
    for (const stage of cutStages(model, count)) {
      const layout = layoutParameters(stage.parameters)
      const parameters = initialParameters(model, layout, 1, arena)
      const memory = { layout, parameters, gradients: arena.floats(layout.length) }
      const row = await openRow(stage, memory, { batchSize, slots: 2, threads: 1, arena })
      const head = stage.head && (await openHead(stage.head, memory, { batchSize, threads: 1 }))
      t.teardown(() => Promise.all([row.release(), head?.release()]))
      stages.push({ layout, memory, row, head })
    }
    const head = stages[0]!.head!
    // Two micro-batches in flight: the second must leave alone what the first keeps.
    const passes = [batch, { inputs: tokens(), targets: tokens() }]
    for (const [slot, { inputs }] of passes.entries()) {
      let x: Int32Array | Float32Array = inputs
      for (const { row } of stages) {
        await row.slots[slot]!.forward(x)
        x = row.slots[slot]!.output
      }
    }
    const { output } = stages.at(-1)!.row.slots[0]!
    const last = { inputs: output, targets: batch.targets }
    const { loss, gradient } = await head.lossAndGradients(last)
    let dy: Float32Array | undefined = gradient
    for (const { row } of stages.toReversed()) {
      row.slots[0]!.outputGradient.set(dy!)
      dy = await row.slots[0]!.backward()
    }
    t.is(dy, undefined, 'tokens have no gradient')
    t.true(Math.abs(loss - whole.loss) < 1e-6, `${loss} and ${whole.loss}`)
    t.deepEqual(Object.keys((await head.evaluate(last)).metrics), Object.keys(whole.measured.metrics))
    const found = new Set<string>()
    for (const { layout, memory } of stages) {
      for (const { name, offset, length } of layout.tensors) {
        const slot = whole.layout.tensors.find(tensor => tensor.name === name)!
        const expected = whole.gradients.subarray(slot.offset, slot.offset + length)
        const furthest = Math.max(...expected.map((value, i) => Math.abs(value - memory.gradients[offset + i]!)))
        t.true(furthest < 1e-6, `${name} is off by ${furthest}`)
        found.add(name)
      }
    }
    t.is(found.size, whole.layout.tensors.length)
  })
}

test('stages take about equal time, and the embedding and the head are in the first', t => {
  const cut = (layers: number, vocabulary: number, count: number) =>
    cutStages(gpt({ layers, width: 64, heads: 4, context: 16, vocabulary }), count).map(({ row }) => row.length)
  t.deepEqual(cut(8, 64, 2), [5, 4])
  t.deepEqual(cut(8, 3072, 2), [3, 6], 'a head as large as four blocks')
  t.deepEqual(cut(3, 50_000, 4), [1, 1, 1, 1])
  t.throws(() => cut(2, 64, 4), { message: /at least 5 parts for 4 stages, got 4/ })
})
