/**
 * Claim: a model that `murmur export --huggingface` writes has the same logits in transformers. Random weights, one sequence as long as
 * the context. Prints the largest difference of each model, relative to its largest logit, and fails if one exceeds 1e-5. Needs a Python
 * that imports torch and transformers.
 *
 *   npx node experiments/inference/transformers-logits.ts --python python3
 */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { onnxEngine } from '../../src/compute/engine/onnx-engine.ts'
import type { SequenceModel } from '../../src/compute/models/model.ts'
import { createModel, type ModelConfig } from '../../src/compute/models/registry.ts'
import { random } from '../../src/core/math/random.ts'
import { layoutParameters } from '../../src/core/model/layout.ts'
import { sharedFloats } from '../../src/core/vectors/parameters.ts'
import { writeHuggingFace } from '../../src/pretrained/huggingface/write-folder.ts'

const { values: options } = parseArgs({ options: { python: { type: 'string', default: 'python3' } } })

const sizes = { layers: 4, width: 192, heads: 6, context: 256 }
const llama = { kind: 'llama', ...sizes, inner: 512, rotaryBase: 100_000, epsilon: 1e-5 } as const
const models: Record<string, ModelConfig> = {
  gpt: { kind: 'gpt', ...sizes },
  'llama, tied': { ...llama, keyValueHeads: 2, tied: true },
  'llama, a head of its own': { ...llama, keyValueHeads: 6, tied: false },
}

const largest = (values: Float32Array) => values.reduce((most, value) => Math.max(most, Math.abs(value)), 0)

async function differenceOf(settings: ModelConfig): Promise<number> {
  const vocabulary = 1000
  const create = createModel(settings)
  const model = (await create({ data: { kind: 'text', vocabulary }, seed: 0, file: '' })) as SequenceModel
  const layout = layoutParameters(model.parameters)
  const stream = random('transformers logits')
  const parameters = sharedFloats(layout.length)
  for (const { shape, offset, length } of layout.tensors) {
    // Large enough for attention that is far from even.
    const value = () => (shape.length === 1 ? 1 + 0.1 * stream.normal() : stream.normal() / Math.sqrt(sizes.width))
    for (let i = 0; i < length; i++) parameters[offset + i] = value()
  }
  const tokens = Int32Array.from({ length: model.context }, () => stream.integer(vocabulary))
  const graph = await onnxEngine().compileInference(
    (p, { inputs }) => model.logits(p, inputs!),
    [{ name: 'inputs', shape: [1, model.context], dtype: 'int32' }],
    { layout, parameters },
  )
  const [ours] = await graph.run({ inputs: tokens })
  await graph.release()
  const folder = mkdtempSync(join(tmpdir(), 'murmur-transformers-'))
  try {
    await writeHuggingFace(folder, {
      model: settings,
      state: { tensors: layout.tensors, parameters },
      tokenizer: Buffer.from('{}'),
    })
    const script = fileURLToPath(import.meta.resolve('./transformers-logits.py'))
    const answer = execFileSync(options.python, [script, folder, JSON.stringify([...tokens])], { maxBuffer: 2 ** 28 })
    const theirs: number[] = JSON.parse(answer.toString())
    return largest(ours!.map((value, i) => value - theirs[i]!)) / largest(ours!)
  } finally {
    rmSync(folder, { recursive: true })
  }
}

for (const [name, settings] of Object.entries(models)) {
  const difference = await differenceOf(settings)
  console.log(JSON.stringify({ model: name, difference }))
  if (!(difference < 1e-5)) throw new Error(`Expected equal logits, got a difference of ${difference}`)
}
