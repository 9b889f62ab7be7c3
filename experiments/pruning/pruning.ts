/**
 * Claim: of the ways to remove a share of a model, that of whole heads and units makes it smaller and faster for the least loss. Compares
 * it with removing the same share of every block's units, whole blocks, and single weights, which become zero. No model is retrained. Prints a
 * row for each: what the loss becomes, the parameters and the integer weights that are left, and the speed relative to the whole
 * model: the ratio of the processor times for a token, measured in turns.
 *
 *   npx node experiments/pruning/pruning.ts --model runs/murmuration [--remove 0.1,0.3,0.5] [--sequences 4] [--turns 9]
 */
import { parseArgs } from 'node:util'
import { Decoder } from '../../src/compute/decoder/decoder.ts'
import { weightBytes } from '../../src/compute/decoder/network.ts'
import { sequenceLoss } from '../../src/compute/decoder/sequence-loss.ts'
import { onnxEngine } from '../../src/compute/engine/onnx-engine.ts'
import { tensorOf } from '../../src/compute/models/model-memory.ts'
import { transformerOf } from '../../src/compute/models/registry.ts'
import { transformer } from '../../src/compute/models/transformer.ts'
import { branchesOf } from '../../src/compute/pruning/branches.ts'
import { chooseUnits } from '../../src/compute/pruning/choose-units.ts'
import { pruneModel, type Transformer } from '../../src/compute/pruning/prune-model.ts'
import { unitImportance } from '../../src/compute/pruning/unit-importance.ts'
import { median } from '../../src/core/math/median.ts'
import { layoutParameters } from '../../src/core/model/layout.ts'
import { sharedFloats } from '../../src/core/vectors/parameters.ts'
import { heldOutText, learnedText } from '../../src/run/model/held-out-text.ts'
import { openLanguageModel } from '../../src/run/model/open-language-model.ts'
import { fetchShards } from '../../src/tasks/models/fetch-models.ts'
import { requireNetwork } from '../../src/tasks/shrink/measure-variant.ts'
import { type Pass, timed } from '../inference/timed-passes.ts'

const { values: options } = parseArgs({
  options: {
    model: { type: 'string', default: 'runs/murmuration' },
    remove: { type: 'string', default: '0.1,0.3,0.5' },
    sequences: { type: 'string', default: '4' },
    turns: { type: 'string', default: '9' },
  },
})
const { signal } = new AbortController()
const opened = await openLanguageModel(options.model, { fetchShards, audience: 'home' }, console.warn, signal)
const settings = transformerOf(opened.settings)!
const whole: Transformer = { settings, model: opened.model, memory: opened.memory }
const sequences = (await heldOutText(opened, undefined)).sequences.slice(0, Number(options.sequences))
const branches = branchesOf(settings, opened.model)
const init = { ...whole, branches, sequences: await learnedText(opened, undefined) }
const importance = await unitImportance(onnxEngine(), init, signal, () => {})

type Shrink = (share: number) => Transformer

/** Heads and units that matter least in the whole model. */
const globally: Shrink = share => pruneModel(whole, chooseUnits(branches, importance, share))

/** The same share of each block's. */
const evenly: Shrink = share =>
  pruneModel(
    whole,
    branches.flatMap((branch, i) => chooseUnits([branch], [importance[i]!], share)),
  )

/** Whole blocks, those whose heads and units matter least. */
const blocks: Shrink = share => {
  const scoreOf = (block: number) =>
    branches.reduce((sum, branch, i) => sum + (branch.block === block ? importance[i]!.reduce((a, b) => a + b) : 0), 0)
  const ranked = Array.from({ length: settings.layers }, (_, i) => i).sort((a, b) => scoreOf(a) - scoreOf(b))
  const kept = ranked.slice(Math.round(share * settings.layers)).sort((a, b) => a - b)
  const model = transformer({ ...settings, layers: kept.length, vocabulary: opened.model.vocabulary })
  const layout = layoutParameters(model.parameters)
  const parameters = sharedFloats(layout.length)
  for (const { name, offset } of layout.tensors) {
    const own = name.replace(/\.(\d+)\./, (_, block: string) => `.${kept[Number(block)]}.`)
    parameters.set(tensorOf(whole.memory, own), offset)
  }
  return { settings: { ...settings, layers: kept.length }, model, memory: { layout, parameters } }
}

/** Single weights of each matrix, the smallest, become zero. */
const weights: Shrink = share => {
  const { layout } = whole.memory
  const parameters = sharedFloats(layout.length)
  parameters.set(whole.memory.parameters)
  for (const { name, matrices } of layout.tensors) {
    if (matrices === undefined) continue
    const values = tensorOf({ layout, parameters }, name)
    const limit = values.map(Math.abs).sort()[Math.floor(share * values.length)]!
    for (const [i, value] of values.entries()) if (Math.abs(value) < limit) values[i] = 0
  }
  return { ...whole, memory: { layout, parameters } }
}

async function open(model: Transformer): Promise<Decoder> {
  return await Decoder.open({ network: requireNetwork(model), memory: model.memory, weights: 'int8', context: 513 })
}

const prompt = [{ past: 0, tokens: Array.from({ length: 32 }, (_, i) => 3 * i) }]
const next = Array.from({ length: 8 }, (_, i) => ({ past: 32 + i, tokens: [i] }))

/** Processor time of the next tokens: other work on the machine hardly changes it. */
async function tokenTime(decoder: Decoder): Promise<number> {
  const run = ({ past, tokens }: Pass) => decoder.run({ first: 0, lengths: [past], tokens: Int32Array.from(tokens) })
  await timed(prompt, run)
  return (await timed(next, run)).processorMs
}

const full = await open(whole)
console.log(`whole model: ${await sequenceLoss(full, sequences, signal)} nats per token`)
console.log('removed\tway\tloss\tparameters\tint8 weights, MB\tspeed')
for (const share of options.remove.split(',').map(Number)) {
  for (const [way, shrink] of Object.entries({ globally, evenly, blocks, weights })) {
    const smaller = shrink(share)
    const decoder = await open(smaller)
    const loss = await sequenceLoss(decoder, sequences, signal)
    const ratios: number[] = []
    for (let turn = 0; turn < Number(options.turns); turn++) {
      ratios.push((await tokenTime(full)) / (await tokenTime(decoder)))
    }
    await decoder.close()
    const bytes = weightBytes(requireNetwork(smaller), 'int8') / 1e6
    const cells = [loss.toFixed(4), smaller.memory.layout.length, bytes.toFixed(2), median(ratios).toFixed(2)]
    console.log([share, way, ...cells].join('\t'))
  }
}
await full.close()
