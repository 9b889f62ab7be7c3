import test from 'ava'
import { onnxEngine } from '../../../../src/compute/engine/onnx-engine.ts'
import type { SequenceModel } from '../../../../src/compute/models/model.ts'
import { type ModelMemory, tensorOf } from '../../../../src/compute/models/model-memory.ts'
import type { TransformerConfig } from '../../../../src/compute/models/registry.ts'
import { type Branch, branchesOf } from '../../../../src/compute/pruning/branches.ts'
import { chooseUnits } from '../../../../src/compute/pruning/choose-units.ts'
import { pruneModel, type RemainingUnits } from '../../../../src/compute/pruning/prune-model.ts'
import { unitImportance } from '../../../../src/compute/pruning/unit-importance.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { randomLanguageModel } from '../../../support/random-language-model.ts'

const VOCABULARY = 20
const sizes = { layers: 2, width: 32, heads: 4, context: 12 }
const kinds: Record<string, TransformerConfig> = {
  gpt: { kind: 'gpt', ...sizes },
  llama: { kind: 'llama', ...sizes, keyValueHeads: 2, inner: 40, rotaryBase: 100, epsilon: 1e-5, tied: false },
}
const engine = onnxEngine()
const sequences = [0, 1].map(seed => Int32Array.from({ length: 9 }, (_, i) => (i * 7 + seed * 5) % VOCABULARY))

/** The values of a unit in the projection to the residual stream. */
function placesOf(memory: ModelMemory, { tensors, units }: Branch, unit: number): number[] {
  const { name, axis, shape } = tensors.at(-1)!
  const each = shape[axis]! / units
  const values = tensorOf(memory, name)
  return Array.from(values.keys()).filter(i => {
    const place = axis === 1 ? i % shape[1]! : Math.floor(i / shape[1]!)
    return Math.floor(place / each) === unit
  })
}

async function logits(model: SequenceModel, memory: ModelMemory): Promise<Float32Array> {
  const inputs = [{ name: 'inputs', shape: [1, sizes.context], dtype: 'int32' as const }]
  const graph = await engine.compileInference((p, batch) => model.logits(p, batch.inputs!), inputs, memory)
  const [values] = await graph.run({ inputs: Int32Array.from({ length: sizes.context }, (_, i) => i) })
  await graph.release()
  return values!
}

for (const [kind, settings] of Object.entries(kinds)) {
  test(`${kind}: a pruned model computes what the whole one does without those units`, async t => {
    const { model, memory } = await randomLanguageModel(settings, VOCABULARY)
    const kept = branchesOf(settings, model).map(
      (branch, i): RemainingUnits => ({
        branch,
        units: Array.from({ length: branch.units }, (_, unit) => unit).filter(unit => unit % 3 !== i % 2),
      }),
    )
    const pruned = pruneModel({ settings, model, memory }, kept)
    t.true(pruned.memory.parameters.length < memory.parameters.length)
    const before = await logits(model, memory)
    for (const { branch, units } of kept) {
      const values = tensorOf(memory, branch.tensors.at(-1)!.name)
      for (let unit = 0; unit < branch.units; unit++) {
        if (!units.includes(unit)) for (const place of placesOf(memory, branch, unit)) values[place] = 0
      }
    }
    const [expected, found] = [await logits(model, memory), await logits(pruned.model, pruned.memory)]
    t.true(distance(found, expected) < 1e-4 * distance(before, expected))
  })

  test(`${kind}: a unit is as important as the square of the sum of weight x gradient`, async t => {
    const { model, memory } = await randomLanguageModel(settings, VOCABULARY)
    const branches = branchesOf(settings, model)
    const { signal } = new AbortController()
    const found = await unitImportance(engine, { model, memory, branches, sequences }, signal, () => {})
    const short = { ...model, inputs: shortInputs }
    const gradients = sharedFloats(memory.parameters.length)
    const graph = await engine.compileTraining(short, 1, { ...memory, gradients })
    const expected = branches.map(({ units }) => new Float64Array(units))
    for (const tokens of sequences) {
      await graph.lossAndGradients({ inputs: tokens.slice(0, -1), targets: tokens.slice(1) })
      for (const [i, branch] of branches.entries()) {
        const { name } = branch.tensors.at(-1)!
        const [weights, slopes] = [tensorOf(memory, name), tensorOf({ ...memory, parameters: gradients }, name)]
        for (let unit = 0; unit < branch.units; unit++) {
          const sum = placesOf(memory, branch, unit).reduce((total, at) => total + weights[at]! * slopes[at]!, 0)
          expected[i]![unit]! += sum ** 2
        }
      }
    }
    for (const [i, scores] of expected.entries()) t.true(distance(found[i]!, scores) < 1e-4 * Math.max(...scores))
  })
}

const shortInputs = () =>
  ['inputs', 'targets'].map(name => ({ name, shape: [1, sequences[0]!.length - 1], dtype: 'int32' as const }))

test('the least important units of all blocks go, in whole blocks of weights, and every block keeps some', async t => {
  const settings = { ...kinds.gpt!, width: 64 }
  const { model } = await randomLanguageModel(settings, VOCABULARY)
  const branches = branchesOf(settings, model)
  // Of block 0 the last units matter least, and all of them less than those of block 1.
  const scores = branches.map(({ units, block }) => Float64Array.from({ length: units }, (_, i) => 1000 * block - i))
  const left = (share: number) => chooseUnits(branches, scores, share).map(({ units }) => units.length)
  t.deepEqual(left(0), [4, 256, 4, 256])
  t.deepEqual(left(0.25), [2, 128, 4, 256])
  t.deepEqual(left(0.75), [1, 32, 1, 96])
  t.deepEqual(chooseUnits(branches, scores, 0.25)[0]!.units, [0, 1])
})

const distance = (a: ArrayLike<number>, b: ArrayLike<number>): number =>
  Array.from(a).reduce((most, value, i) => Math.max(most, Math.abs(value - b[i]!)), 0)
