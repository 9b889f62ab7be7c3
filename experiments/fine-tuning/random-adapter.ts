/**
 * Writes the checkpoint of a random LoRA adapter, to measure `generate` and `export` on a base that is slow to train.
 *
 *   node experiments/fine-tuning/random-adapter.ts <base.gguf> <folder>
 */

import { mkdir } from 'node:fs/promises'
import { createBase } from '../../src/compute/models/create-frozen.ts'
import { createModel } from '../../src/compute/models/registry.ts'
import { random } from '../../src/core/math/random.ts'
import { layoutModel } from '../../src/core/model/shard-layout.ts'
import { storedBase } from '../../src/pretrained/gguf/locate-tensors.ts'
import { writeCheckpoint } from '../../src/run/checkpoint/checkpoint.ts'
import { identifyFiles } from '../../src/run/opening/identify-files.ts'
import { parseSpecification } from '../../src/run/specification/parse.ts'
import { canonicalSpecification, runId } from '../../src/run/specification/run-id.ts'

const [file, folder] = process.argv.slice(2) as [string, string]
const given = parseSpecification(JSON.stringify({ base: file, adapter: { rank: 8 } }))
const specification = await identifyFiles(given, '.', new AbortController().signal)
const base = await createBase(await storedBase(file))
const data = { kind: 'text', vocabulary: base.model.vocabulary } as const
const model = await createModel(specification.model)({ data, seed: 0, file: '', base })
const { tensors, length } = layoutModel(model.parameters, 'auto')
const stream = random('adapter')
const state = {
  tensors,
  parameters: new Float32Array(length).map(() => 0.01 * stream.normal()),
  optimizer: {},
  step: 1,
  optimizerAge: 1,
  tokens: 1,
  batches: stream.save(),
  runId: runId(specification),
  specification: canonicalSpecification(specification),
}
await mkdir(folder, { recursive: true })
console.log((await writeCheckpoint(folder, state, { keep: 1 })).path)
