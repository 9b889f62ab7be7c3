import test from 'ava'
import { onnxEngine } from '../../../../src/compute/engine/onnx-engine.ts'
import { adapterModel } from '../../../../src/compute/models/adapter.ts'
import { adapterChanges } from '../../../../src/compute/models/adapter-changes.ts'
import type { Model, SequenceModel } from '../../../../src/compute/models/model.ts'
import type { ModelMemory } from '../../../../src/compute/models/model-memory.ts'
import { createModel } from '../../../../src/compute/models/registry.ts'
import { tensorValues } from '../../../../src/compute/replica/named-tensors.ts'
import { isErrorCode } from '../../../../src/core/errors.ts'
import { random } from '../../../../src/core/math/random.ts'
import { layoutModel } from '../../../../src/core/model/shard-layout.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { addChanges } from '../../../support/add-changes.ts'
import { relativeError } from '../../../support/relative-error.ts'

// tfjs has one active backend for the process: these tests must not overlap.
const serial = test.serial

const text = { data: { kind: 'text', vocabulary: 11 }, seed: 0, file: '' } as const
const sizes = { layers: 2, width: 16, heads: 2, context: 8 }
const bases = {
  gpt: createModel({ kind: 'gpt', ...sizes })(text) as SequenceModel,
  llama: createModel({ kind: 'llama', ...sizes, keyValueHeads: 1, inner: 24 })(text) as SequenceModel,
}

/** @param jitter deviation that is added to the initial values */
function memoryOf(
  { parameters }: Pick<Model, 'parameters'>,
  jitter = 0,
): ModelMemory & { gradients: Float32Array<SharedArrayBuffer> } {
  const layout = layoutModel(parameters, 1)
  const memory = { layout, parameters: sharedFloats(layout.length), gradients: sharedFloats(layout.length) }
  const stream = random('adapter')
  for (const { name, offset, length } of layout.tensors) {
    const own = memory.parameters.subarray(offset, offset + length)
    parameters.find(parameter => parameter.name === name)!.initialize(own, stream.fork(name))
    for (let i = 0; i < length; i++) own[i]! += jitter * stream.normal()
  }
  return memory
}

const tokens = (seed: number) => Int32Array.from({ length: 12 }, (_, i) => (i * seed) % 11)
const batch = { inputs: tokens(3), targets: tokens(5) }

for (const [kind, model] of Object.entries(bases)) {
  const base = { model, memory: memoryOf(model, 0.2) }

  serial(`${kind}: an adapted model begins as its base, and learns`, async t => {
    const adapted = adapterModel({ context: 6 })({ ...text, base })
    const memory = memoryOf(adapted)
    const graph = await onnxEngine().compileTraining(adapted, 2, memory)
    const before = base.memory.parameters.slice()
    const shorter = { ...model, inputs: adapted.inputs }
    const whole = await onnxEngine().compileTraining(shorter, 2, { ...memoryOf(model), ...base.memory })
    try {
      const { loss } = await graph.evaluate(batch)
      t.is(loss, (await whole.evaluate(batch)).loss)
      for (let step = 0; step < 20; step++) {
        await graph.lossAndGradients(batch)
        for (const [i, gradient] of memory.gradients.entries()) memory.parameters[i]! -= 0.1 * gradient
      }
      t.true((await graph.evaluate(batch)).loss < loss - 0.1)
      t.deepEqual(base.memory.parameters, before)
    } finally {
      await graph.release()
      await whole.release()
    }
  })

  serial(`${kind}: the base with the changes added has the logits of the adapted model`, async t => {
    const settings = adapterModel.settings.parse({ rank: 3, context: 8 })
    const adapted = adapterModel(settings)({ ...text, base })
    const memory = memoryOf(adapted, 0.3)
    const own = tensorValues({ tensors: memory.layout.tensors, values: memory.parameters })
    const merged = memoryOf(model, 0.2) // as the base's
    addChanges(merged, adapterChanges(model, settings, own))
    const logits = async (of: SequenceModel, memory: ModelMemory) => {
      const graph = await onnxEngine().compileInference(
        (p, b) => of.logits(p, b.inputs!),
        [{ name: 'inputs', shape: [2, 6], dtype: 'int32' }],
        { ...memory, frozen: of.frozen },
      )
      const [values] = await graph.run({ inputs: batch.inputs })
      await graph.release()
      return values!
    }
    const found = await logits(model, merged)
    t.true(relativeError(found, await logits(adapted, memory)) <= 1e-5)
    t.true(relativeError(found, await logits(model, base.memory)) > 0.1)
  })
}

test('only the named matrices get an adapter', t => {
  const base = { model: bases.llama, memory: memoryOf(bases.llama) }
  const { parameters } = adapterModel({ rank: 2, context: 8, targets: ['q_proj', 'down_proj'] })({ ...text, base })
  t.deepEqual(
    parameters.filter(({ part }) => part === 'blocks-1').map(({ name, shape }) => [name, ...shape]),
    [
      ['model.layers.1.self_attn.q_proj.lora_A.weight', 2, 16],
      ['model.layers.1.self_attn.q_proj.lora_B.weight', 16, 2],
      ['model.layers.1.mlp.down_proj.lora_A.weight', 2, 24],
      ['model.layers.1.mlp.down_proj.lora_B.weight', 16, 2],
    ],
  )
})

test('settings that do not suit the base are refused', t => {
  const base = { model: bases.gpt, memory: memoryOf(bases.gpt) }
  const refused = (settings: Parameters<typeof adapterModel>[0], message: string) => {
    const error = t.throws(() => adapterModel(settings)({ ...text, base }))
    t.true(isErrorCode(error, 'SPECIFICATION_INVALID'))
    t.is(error?.message, message)
  }
  refused({ context: 9 }, "Expected the adapter's `context` to be at most 8, as its base has, got 9")
  refused(
    { context: 8, targets: ['q_proj'] },
    "Expected the adapter's `targets` to be among c_attn, c_proj, c_fc, as its base has, got q_proj",
  )
})
